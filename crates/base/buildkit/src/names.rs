//! Names that the client and the daemon must agree on. They are BuildKit's.

/// Header with the id of the session that a connection belongs to.
pub const SESSION_ID: &str = "x-docker-expose-session-uuid";
/// Header with the session's name.
pub const SESSION_NAME: &str = "x-docker-expose-session-name";
/// Headers with the methods that the client serves: `/package.Service/Method`.
pub const SESSION_METHOD: &str = "x-docker-expose-session-grpc-method";
/// Header with a key that is stable across builds of a folder.
pub const SHARED_KEY: &str = "x-docker-expose-session-sharedkey";

/// Metadata of a call to the gateway: which build it is for.
pub const BUILD_ID: &str = "buildkit-controlapi-buildid";
/// Metadata of an export to a client: its index.
pub const EXPORT_ID: &str = "buildkit-attachable-exporter-id";
/// Metadata of a connection to an SSH agent: its id.
pub const SSH_ID: &str = "buildkit.ssh.id";
/// Metadata of an upload: the path in its URL.
pub const UPLOAD_PATH: &str = "urlpath";
/// The URL prefix of a context that the client uploads.
pub const UPLOAD_URL: &str = "http://buildkit-session/";

/// Metadata of a request for files: the folder's name.
pub const FOLDER_NAME: &str = "dir-name";
pub const INCLUDE: &str = "include-patterns";
pub const EXCLUDE: &str = "exclude-patterns";
pub const FOLLOW: &str = "followpaths";

/// The front end that builds Dockerfiles.
pub const DOCKERFILE: &str = "dockerfile.v0";

/// The path of the call that fetches a client's files.
pub const FILE_SYNC: &str = "/moby.filesync.v1.FileSync/DiffCopy";
/// The path of the call that sends results to a client.
pub const FILE_SEND: &str = "/moby.filesync.v1.FileSend/DiffCopy";
/// The path of the call for credentials.
pub const CREDENTIALS: &str = "/moby.filesync.v1.Auth/Credentials";
/// The path of the call for a secret.
pub const SECRET: &str = "/moby.buildkit.secrets.v1.Secrets/GetSecret";
/// The path of the call that connects to an SSH agent.
pub const SSH_AGENT: &str = "/moby.sshforward.v1.SSH/ForwardAgent";
/// The path of the call for an upload.
pub const UPLOAD: &str = "/moby.upload.v1.Upload/Pull";

/// Metadata of a call for a blob: the name of the folder.
pub const STORE_ID: &str = "buildkit-attachable-store-id";
/// The path of the call that checks whether a blob exists.
pub const CONTENT_INFO: &str = "/containerd.services.content.v1.Content/Info";
/// The path of the call that reads one.
pub const READ_CONTENT: &str = "/containerd.services.content.v1.Content/Read";
/// The path of the call that writes one.
pub const WRITE_CONTENT: &str = "/containerd.services.content.v1.Content/Write";

/// Encodes gRPC header values, which must be ASCII. Others are percent-encoded, which a second header with the suffix
/// `-encoded` indicates.
pub fn encode(values: &[String]) -> (Vec<String>, bool) {
    let is_plain = |value: &String| value.bytes().all(|byte| (b' '..0x7f).contains(&byte));
    if values.iter().all(is_plain) {
        return (values.to_vec(), false);
    }
    (values.iter().map(|value| escape(value)).collect(), true)
}

fn escape(value: &str) -> String {
    let mut text = String::with_capacity(value.len() + 16);
    for byte in value.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => {
                text.push(char::from(byte));
            }
            b' ' => text.push('+'),
            _ => text.push_str(&format!("%{byte:02X}")),
        }
    }
    text
}

/// Reverses [`encode`].
pub fn decode(value: &str) -> String {
    let bytes = value.as_bytes();
    let mut text = Vec::with_capacity(bytes.len());
    let mut at = 0;
    while let Some(&byte) = bytes.get(at) {
        let hex = bytes.get(at + 1..at + 3).filter(|_| byte == b'%');
        let hex = hex.and_then(|hex| std::str::from_utf8(hex).ok());
        match hex.and_then(|hex| u8::from_str_radix(hex, 16).ok()) {
            Some(byte) => {
                text.push(byte);
                at += 3;
            }
            None => {
                text.push(if byte == b'+' { b' ' } else { byte });
                at += 1;
            }
        }
    }
    String::from_utf8_lossy(&text).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_ascii_is_escaped_and_read_again() {
        let plain = ["a b+c%".to_owned()];
        assert_eq!(encode(&plain), (plain.to_vec(), false));
        let (escaped, is_escaped) = encode(&["a b+ü%".to_owned()]);
        assert_eq!((escaped[0].as_str(), is_escaped), ("a+b%2B%C3%BC%25", true));
        assert_eq!(decode(&escaped[0]), "a b+ü%");
        assert_eq!(decode("%zz%4"), "%zz%4");
    }
}
