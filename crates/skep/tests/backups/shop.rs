//! A swarm that was set up over SSH, with stacks whose volumes are backed up to MinIO.

use std::fs;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use skep_testkit::{ChildGuard, Host, Lab, LabSpec, Output, database, eventually, seed, ssh};

use crate::operations::sh;
use crate::soak::peers::{CREDENTIALS, start_bucket};

/// The labels that every backed-up volume has, for a YAML mapping.
pub const BACKED_UP: &str = "skep.backup: '@every 8760h', skep.backup.to: '$BUCKET/volumes', skep.backup.secret: backup-keys";

pub struct Shop {
    _minio: ChildGuard,
    pub lab: Lab,
    /// It begins every script: the stand-in for `ssh`, and the variables `BUCKET` and `BINDS`.
    prelude: String,
}

impl Shop {
    /// The first three hosts are managers, and the next `workers` are workers. The last host is the operator's machine.
    pub fn new(hosts: usize, workers: usize, init_flags: &str) -> Self {
        let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), hosts + 1)).unwrap();
        lab.hosts[..hosts]
            .iter_mut()
            .for_each(|host| host.start().unwrap());
        let client = &lab.hosts[hosts];
        let minio = start_bucket(&client.namespace, lab.dir());
        let prelude = format!(
            "{}; unset DOCKER_HOST; export BUCKET=s3:http://{}:9000/backups BINDS='{}'",
            ssh::install(lab.dir(), &client.program).unwrap(),
            client.address,
            database::binds().join(", ")
        );
        let shop = Self {
            _minio: minio,
            lab,
            prelude,
        };
        shop.run(&format!("skep swarm init {init_flags} ssh://host1"));
        for number in 2..=3 + workers {
            let role = if number <= 3 { "--manager" } else { "" };
            shop.run(&format!("skep node add {role} ssh://host{number}"));
        }
        for name in ["backup", "swarm"] {
            let keys = CREDENTIALS[1..]
                .iter()
                .map(|(name, value)| format!("{name}={value}\n"));
            shop.write(
                &format!("{name}.env"),
                &format!("RESTIC_PASSWORD={name}\n{}", String::from_iter(keys)),
            );
            shop.run(&format!("skep secret create {name}-keys {name}.env"));
        }
        shop.run("echo secret | skep secret create password -");
        shop
    }

    fn client(&self) -> &Host {
        self.lab.hosts.last().unwrap()
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.lab.dir().join("out").join(name), text).unwrap();
    }

    pub fn try_run(&self, script: &str) -> Output {
        sh(self.client(), &format!("{}\n{script}", self.prelude))
    }

    #[track_caller]
    pub fn run(&self, script: &str) -> String {
        self.try_run(script).ok()
    }

    #[track_caller]
    pub fn await_output(&self, script: &str, part: &str) {
        eventually(&format!("`{script}` prints {part:?}"), || {
            let output = self.try_run(script);
            output
                .stdout
                .contains(part)
                .then_some(())
                .ok_or(output.stdout + &output.stderr)
        });
    }

    /// Only the first host gets them, so the others need the swarm's copies.
    pub fn import(&self, images: &[&str]) {
        for image in images {
            database::stand_ins::import(&self.lab.hosts[0], image).unwrap();
        }
    }

    /// Turns a host off, and takes its disk away.
    pub fn destroy(&mut self, index: usize) {
        self.lab.hosts[index].lose_power();
        fs::remove_dir_all(self.lab.hosts[index].data_root()).unwrap();
    }

    /// Kills the `skep` command after random, growing times, until a run ends by itself. Returns that one.
    pub fn run_despite_kills(&self, before: &str, arguments: &str) -> Output {
        let mut random = StdRng::seed_from_u64(seed());
        for round in 1.. {
            let seconds = random.random_range(0.1..1.0 + 0.5 * f64::from(round));
            let output = self.try_run(&format!(
                "{before}\ntimeout -s KILL {seconds:.2} skep {arguments} || exit"
            ));
            eprintln!(
                "--- {arguments}, with a limit of {seconds:.2} s:\n{}{}",
                output.stdout, output.stderr
            );
            if output.code != 137 {
                return output;
            }
        }
        unreachable!()
    }

    /// What a command that changes nothing leaves as it is.
    pub fn state(&self) -> String {
        self.run(
            "skep node inspect -f '{{.ID}} {{json .Spec}}' $(skep node ls -q | sort)
            skep service ps -q -f desired-state=running $(skep service ls -q) | sort",
        )
    }
}

/// The shell blocks below a heading of the manual's page on databases.
pub fn recipe(heading: &str) -> Vec<&'static str> {
    let page = include_str!("../../../../docs/manual/databases.md");
    let (_, rest) = page.split_once(&format!("## {heading}\n")).unwrap();
    let section = rest.split("\n## ").next().unwrap();
    let blocks = section.split("```sh\n").skip(1);
    blocks
        .map(|block| block.split("```").next().unwrap())
        .collect()
}
