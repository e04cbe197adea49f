//! Writes the client and the server of each gRPC service, on top of `skep-grpc`.

use prost_build::{Comments, Method, Service, ServiceGenerator};

/// The clients and servers that nothing uses: the service's full name, and the side.
const UNUSED_STUBS: [(&str, &str); 4] = [
    ("docker.swarmkit.v1.Watch", "server"),
    ("grpc.health.v1.Health", "client"),
    ("moby.buildkit.v1.frontend.LLBBridge", "client"),
    ("moby.filesync.v1.FileSend", "server"),
];

/// prost-build formats the code.
pub(crate) struct Stubs;

impl ServiceGenerator for Stubs {
    fn generate(&mut self, service: Service, code: &mut String) {
        let full_name = format!("{}.{}", service.package, service.proto_name);
        if !UNUSED_STUBS.contains(&(&full_name, "client")) {
            code.push_str(&client(&service, &full_name));
        }
        if !UNUSED_STUBS.contains(&(&full_name, "server")) {
            code.push_str(&server(&service, &full_name));
        }
    }
}

fn client(service: &Service, full_name: &str) -> String {
    let name = &service.name;
    let module = snake_case(name);
    let docs = doc_comment(&service.comments);
    let methods = service.methods.iter();
    let methods: String = methods
        .map(|method| client_method(method, full_name))
        .collect();
    format!(
        "/// The client of `{full_name}`.
        pub mod {module}_client {{
            {docs}
            #[derive(Debug, Clone)]
            pub struct {name}Client(skep_grpc::Client);

            impl {name}Client {{
                pub fn new(transport: impl skep_grpc::Transport) -> Self {{
                    Self(skep_grpc::Client::new(transport))
                }}
                pub fn with_origin(transport: impl skep_grpc::Transport, origin: http::Uri) -> Self {{
                    Self(skep_grpc::Client::with_origin(transport, origin))
                }}
                #[must_use]
                pub fn max_decoding_message_size(self, limit_bytes: usize) -> Self {{
                    Self(self.0.max_decoding_message_size(limit_bytes))
                }}
                {methods}
            }}
        }}\n"
    )
}

fn client_method(method: &Method, service_name: &str) -> String {
    let Method {
        name, proto_name, ..
    } = method;
    let docs = doc_comment(&method.comments);
    let kind = kind(method);
    let input = type_path(&method.input_type);
    let (request, conversion) = if method.client_streaming {
        let request = format!("tonic::IntoStreamingRequest<Message = {input}>");
        (request, "into_streaming_request")
    } else {
        (format!("tonic::IntoRequest<{input}>"), "into_request")
    };
    let response = received(&method.output_type, method.server_streaming);
    format!(
        "{docs}
        pub fn {name}(&mut self, request: impl {request}) -> skep_grpc::Reply<'_, {response}> {{
            self.0.{kind}(\"/{service_name}/{proto_name}\", request.{conversion}())
        }}\n"
    )
}

fn server(service: &Service, full_name: &str) -> String {
    let name = &service.name;
    let module = snake_case(name);
    let docs = doc_comment(&service.comments);
    let declarations: String = service.methods.iter().map(trait_method).collect();
    let arm = |method: &Method| {
        let Method {
            name, proto_name, ..
        } = method;
        let kind = kind(method);
        format!("\"/{full_name}/{proto_name}\" => call.{kind}(S::{name}),\n")
    };
    let arms: String = service.methods.iter().map(arm).collect();
    format!(
        "/// The server of `{full_name}`.
        pub mod {module}_server {{
            {docs}
            #[skep_async_trait::async_trait]
            pub trait {name}: Send + Sync + 'static {{
                {declarations}
            }}

            pub type {name}Server<S> = skep_grpc::Server<Methods, S>;

            #[derive(Debug)]
            pub struct Methods;

            impl<S: {name}> skep_grpc::Dispatch<S> for Methods {{
                const NAME: &'static str = \"{full_name}\";

                fn dispatch(call: skep_grpc::Call<S>) -> skep_grpc::HttpReply {{
                    match call.path() {{
                        {arms}
                        _ => call.unimplemented(),
                    }}
                }}
            }}
        }}\n"
    )
}

/// A method that streams its responses also gets an associated type for that stream.
fn trait_method(method: &Method) -> String {
    let Method {
        name, proto_name, ..
    } = method;
    let docs = doc_comment(&method.comments);
    let request = received(&method.input_type, method.client_streaming);
    let output = type_path(&method.output_type);
    let (stream_type, response) = if method.server_streaming {
        let bounds =
            format!("futures::Stream<Item = Result<{output}, tonic::Status>> + Send + 'static");
        let stream_type = format!("type {proto_name}Stream: {bounds};");
        (stream_type, format!("Self::{proto_name}Stream"))
    } else {
        (String::new(), output)
    };
    format!(
        "{stream_type}
        {docs}
        async fn {name}(&self, request: tonic::Request<{request}>)
            -> Result<tonic::Response<{response}>, tonic::Status>;\n"
    )
}

/// The function of `skep_grpc::Client` and of `skep_grpc::Call` for this kind of method.
fn kind(method: &Method) -> &'static str {
    match (method.client_streaming, method.server_streaming) {
        (false, false) => "unary",
        (true, false) => "client_streaming",
        (false, true) => "server_streaming",
        (true, true) => "streaming",
    }
}

/// The type in which one side receives the other's message, or stream of messages.
fn received(message: &str, is_stream: bool) -> String {
    let message = type_path(message);
    if is_stream {
        format!("skep_grpc::Streaming<{message}>")
    } else {
        message
    }
}

/// prost names a message relative to its package's module, and the stubs are one module below that.
fn type_path(message: &str) -> String {
    if message.starts_with("::") || message == "()" {
        message.to_owned()
    } else {
        format!("super::{message}")
    }
}

fn doc_comment(comments: &Comments) -> String {
    let mut text = String::new();
    comments.append_with_indent(0, &mut text);
    text
}

fn snake_case(name: &str) -> String {
    let mut text = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.push(letter.to_ascii_lowercase());
    }
    text
}
