//! `image`: images of this host.

mod change;
mod history;
mod list;
mod progress;
mod pull;
mod send;
mod swarm;
mod transfer;
mod tree;

pub(crate) use self::list::items_of;
pub(crate) use self::progress::progress as show_progress;
pub(crate) use self::pull::{pull_image, tagged};
pub(crate) use self::transfer::{save_stream, writable_output};
use crate::grammar::{Arity, Command, command};

pub(super) const COMMANDS: &[Command] = &[
    command(
        "image ls",
        &["image list", "images"],
        "[OPTIONS] [REPOSITORY[:TAG]]",
        "Show the stored images",
        Arity::AtMost(1),
        "-a, --all\n--digests\n-f, --filter filter\n--format string\n--no-trunc\n-q, --quiet\n--swarm\n--tree @1.47",
        |c, m| Box::pin(list::ls(c, m)),
    ),
    command(
        "image pull",
        &["pull"],
        "[OPTIONS] NAME[:TAG|@DIGEST]",
        "Fetch an image from its registry",
        Arity::Exactly(1),
        "-a, --all-tags\n--disable-content-trust bool=true\n--platform string @1.32\n-q, --quiet",
        |c, m| Box::pin(transfer::pull(c, m)),
    ),
    command(
        "image push",
        &["push"],
        "[OPTIONS] [HOST] NAME[:TAG]",
        "Send an image to its registry or to another daemon",
        Arity::AfterHost(1),
        "-a, --all-tags\n--disable-content-trust bool=true\n--platform string @1.46\n-q, --quiet",
        |c, m| Box::pin(transfer::push(c, m)),
    ),
    command(
        "image tag",
        &["tag"],
        "SOURCE_IMAGE[:TAG] TARGET_IMAGE[:TAG]",
        "Give an image another name",
        Arity::Exactly(2),
        "",
        |c, m| Box::pin(change::tag(c, m)),
    ),
    command(
        "image rm",
        &["image remove", "rmi"],
        "[OPTIONS] IMAGE [IMAGE...]",
        "Delete images, or their tags",
        Arity::AtLeast(1),
        "-f, --force\n--no-prune\n--platform strings @1.50\n--swarm",
        |c, m| Box::pin(change::rm(c, m)),
    ),
    command(
        "image load",
        &["load"],
        "[OPTIONS]",
        "Add the images of an archive that \"save\" wrote",
        Arity::None,
        "-i, --input string\n--platform string @1.48\n-q, --quiet",
        |c, m| Box::pin(transfer::load(c, m)),
    ),
    command(
        "image save",
        &["save"],
        "[OPTIONS] IMAGE [IMAGE...]",
        "Write images with their layers and tags to an archive",
        Arity::AtLeast(1),
        "-o, --output string\n--platform string @1.48",
        |c, m| Box::pin(transfer::save(c, m)),
    ),
    command(
        "image import",
        &["import"],
        "[OPTIONS] file|URL|- [REPOSITORY[:TAG]]",
        "Make an image from a tar archive of files",
        Arity::AtLeast(1),
        "-c, --change list\n-m, --message string\n--platform string @1.32",
        |c, m| Box::pin(transfer::import(c, m)),
    ),
    command(
        "image inspect",
        &[],
        "[OPTIONS] IMAGE [IMAGE...]",
        "Show the details of images",
        Arity::AtLeast(1),
        "-f, --format string\n--platform string @1.49",
        |c, m| Box::pin(list::show(c, m)),
    ),
    command(
        "image history",
        &["history"],
        "[OPTIONS] IMAGE",
        "Show the steps that built an image",
        Arity::Exactly(1),
        "--format string\n-H, --human bool=true\n--no-trunc\n--platform string @1.48\n-q, --quiet",
        |c, m| Box::pin(history::history(c, m)),
    ),
    command(
        "image prune",
        &[],
        "[OPTIONS]",
        "Delete untagged images that no container uses",
        Arity::None,
        "-a, --all\n--filter filter\n-f, --force",
        |c, m| Box::pin(super::prune::images(c, m)),
    ),
];
