//! Tests of cluster volumes.

use skep_objects::swarmkit::volume_access_mode::{AccessType, MountVolume};
use skep_objects::swarmkit::volume_spec::VolumeAvailability;

use super::*;

fn spec(name: &str) -> VolumeSpec {
    VolumeSpec {
        annotations: named(name),
        driver: Some(Driver::named("disks")),
        access_mode: Some(VolumeAccessMode {
            access_type: Some(AccessType::Mount(MountVolume::default())),
            ..Default::default()
        }),
        capacity_range: Some(CapacityRange {
            required_bytes: 10,
            limit_bytes: 20,
        }),
        ..Default::default()
    }
}

async fn create(
    fixture: &Fixture,
    change: impl FnOnce(&mut VolumeSpec),
) -> Result<Response<CreateVolumeResponse>, Status> {
    let mut spec = spec("data");
    change(&mut spec);
    let request = CreateVolumeRequest { spec: Some(spec) };
    fixture.control.create_volume(Request::new(request)).await
}

async fn update(
    fixture: &Fixture,
    change: impl FnOnce(&mut VolumeSpec),
) -> Result<Response<UpdateVolumeResponse>, Status> {
    let view = fixture.store.view();
    let volume = view.volumes().next().unwrap();
    let mut spec = volume.spec.clone().unwrap();
    change(&mut spec);
    let request = UpdateVolumeRequest {
        volume_id: volume.id.clone(),
        volume_version: volume.meta.as_ref().unwrap().version,
        spec: Some(spec),
    };
    fixture.control.update_volume(Request::new(request)).await
}

#[tokio::test]
async fn a_volume_that_no_driver_could_make_is_refused() {
    let fixture = Fixture::new(vec![]);
    let invalid = Code::InvalidArgument;
    refused(
        create(&fixture, |spec| spec.driver = None).await,
        invalid,
        "a cluster volume needs a storage driver (CSI): name one with --driver",
    );
    refused(
        create(&fixture, |spec| spec.access_mode = None).await,
        invalid,
        "the volume's access mode must say whether it is mounted or a block device",
    );
    let larger = CapacityRange {
        required_bytes: 30,
        limit_bytes: 20,
    };
    refused(
        create(&fixture, |spec| spec.capacity_range = Some(larger)).await,
        invalid,
        "a volume's required bytes cannot exceed its limit",
    );
    let secret = VolumeSecret {
        key: "password".to_owned(),
        secret: "storage".to_owned(),
    };
    refused(
        create(&fixture, |spec| spec.secrets = vec![secret]).await,
        invalid,
        "secret storage not found",
    );
    ask(create(&fixture, |_| {}).await);
    refused(
        create(&fixture, |_| {}).await,
        Code::AlreadyExists,
        "volume data already exists",
    );
}

#[tokio::test]
async fn a_volume_can_grow_and_be_drained_and_nothing_else() {
    let fixture = Fixture::new(vec![]);
    ask(create(&fixture, |_| {}).await);
    let sized = |required_bytes| {
        Some(CapacityRange {
            required_bytes,
            limit_bytes: 20,
        })
    };
    ask(update(&fixture, |spec| spec.capacity_range = sized(15)).await);
    ask(update(&fixture, |spec| {
        spec.set_availability(VolumeAvailability::Drain)
    })
    .await);
    refused(
        update(&fixture, |spec| spec.capacity_range = sized(12)).await,
        Code::InvalidArgument,
        "a volume cannot be made smaller",
    );
    refused(
        update(&fixture, |spec| spec.group = "other".to_owned()).await,
        Code::InvalidArgument,
        "only the labels, the availability and the size of a volume can be changed",
    );
    // It would be deleted, or left behind.
    let adopt = |spec: &mut VolumeSpec| {
        let labels = &mut spec.annotations.get_or_insert_default().labels;
        labels.insert("skep.volume.id".to_owned(), "disk".to_owned());
    };
    refused(
        update(&fixture, adopt).await,
        Code::InvalidArgument,
        "labels that define a volume's source cannot be changed (skep.volume.*)",
    );
}

#[tokio::test]
async fn a_volume_goes_when_its_driver_has_deleted_it() {
    let fixture = Fixture::new(vec![]);
    let remove = |id: &str, force| {
        Request::new(RemoveVolumeRequest {
            volume_id: id.to_owned(),
            force,
        })
    };
    // No driver ever heard of this one.
    let first = ask(create(&fixture, |_| {}).await).volume.unwrap().id;
    ask(fixture.control.remove_volume(remove(&first, false)).await);
    assert!(fixture.store.view().volume(&first).is_none());
    let id = ask(create(&fixture, |_| {}).await).volume.unwrap().id;
    let attach = |tx: &mut Tx| {
        tx.edit_volume(&id, |volume| {
            volume.volume_info = Some(VolumeInfo::default());
            volume.publish_status = vec![VolumePublishStatus::default()];
        })
    };
    fixture.put(attach).await;
    refused(
        fixture.control.remove_volume(remove(&id, false)).await,
        Code::FailedPrecondition,
        "volume is still in use",
    );
    let detach = |tx: &mut Tx| tx.edit_volume(&id, |volume| volume.publish_status.clear());
    fixture.put(detach).await;
    ask(fixture.control.remove_volume(remove(&id, false)).await);
    assert!(fixture.store.view().volume(&id).unwrap().pending_delete);
    ask(fixture.control.remove_volume(remove(&id, true)).await);
    assert!(fixture.store.view().volume(&id).is_none());
}
