//! Tests of extensions and resources.

use super::*;

#[tokio::test]
async fn resources_belong_to_an_extension_which_stays_while_they_do() {
    let fixture = Fixture::new(vec![]);
    let create = |kind: &str| {
        Request::new(CreateResourceRequest {
            annotations: named("r"),
            kind: kind.to_owned(),
            payload: None,
        })
    };
    refused(
        fixture.control.create_resource(create("kind")).await,
        Code::InvalidArgument,
        "Kind kind is not registered",
    );
    let request = CreateExtensionRequest {
        annotations: named("kind"),
        ..Default::default()
    };
    let extension = ask(fixture
        .control
        .create_extension(Request::new(request))
        .await)
    .extension
    .unwrap();
    let resource = ask(fixture.control.create_resource(create("kind")).await)
        .resource
        .unwrap();
    let remove = || {
        Request::new(RemoveExtensionRequest {
            extension_id: extension.id.clone(),
        })
    };
    refused(
        fixture.control.remove_extension(remove()).await,
        Code::InvalidArgument,
        "extension kind is in use by the following resources: r",
    );
    let request = RemoveResourceRequest {
        resource_id: resource.id,
    };
    ask(fixture.control.remove_resource(Request::new(request)).await);
    ask(fixture.control.remove_extension(remove()).await);
}
