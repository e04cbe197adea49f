//! Django behind gunicorn, as a browser and a slow worker use it.

use std::process::Command;

use skep_testkit::ChildGuard;

use crate::proxy::acme::python;
use crate::proxy::requests::Request;
use crate::proxy::setup::{self, in_task, skep, words};

/// Longer than the 30 s after which the proxy takes a task for dead.
const SLOW_VIEW: &str = "
import time
from django.http import HttpResponse
from django.views.decorators.csrf import csrf_exempt
urlpatterns.append(path('slow', csrf_exempt(lambda request: time.sleep(40) or HttpResponse(str(len(request.read()))))))
";

#[test]
fn chromium_logs_in_to_django_over_http2_at_a_follower() {
    let cluster = setup::swarm();
    let (follower, project) = (&cluster.hosts[0], cluster.dir().join("shop"));
    let (laptop, _) = cluster.make_client().unwrap();
    std::fs::create_dir(&project).unwrap();
    for line in [
        "-m django startproject shop .",
        "manage.py migrate",
        "manage.py createsuperuser --noinput --username ann --email ann@example.com",
    ] {
        let output = Command::new(python())
            .current_dir(&project)
            .env("DJANGO_SUPERUSER_PASSWORD", "secret")
            .args(words(line))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    let urls = project.join("shop/urls.py");
    std::fs::write(&urls, std::fs::read_to_string(&urls).unwrap() + SLOW_VIEW).unwrap();
    let worker = &cluster.hosts[3];
    skep(
        follower,
        &format!(
            "service create -d --name shop --http shop.localhost:8000 --stop-signal KILL --constraint node.hostname=={} web busybox sleep 100000",
            worker.name
        ),
    );
    let mut gunicorn = in_task(worker, "shop", python());
    let _gunicorn = ChildGuard(
        gunicorn
            .current_dir(&project)
            .args(words(
                "-m gunicorn -b :8000 --threads 4 --forwarded-allow-ips * shop.wsgi",
            ))
            .spawn()
            .unwrap(),
    );
    Request::new("https://shop.localhost/admin/login/").until(follower, 200);

    std::fs::write(project.join("upload"), vec![0; 20_000_000]).unwrap();
    let upload = Request::new("https://shop.localhost/slow")
        .with("data-binary", &format!("@{}/upload", project.display()))
        .with("max-time", "150");
    std::thread::scope(|scope| {
        let uploaded = scope.spawn(|| upload.send(follower));
        let browser = crate::proxy::browser_for(&laptop, follower);
        browser.run("location.assign('http://shop.localhost/admin/')", &[]);
        browser.see("Username");
        // A browser sends each cookie as a field of its own.
        browser.run("document.cookie = 'theme=dark'; id_username.value = 'ann'; id_password.value = 'secret'; id_password.form.submit()", &[]);
        browser.see("Site administration");
        assert_eq!(
            browser.run(
                "return performance.getEntriesByType('navigation')[0].nextHopProtocol",
                &[]
            ),
            "h2"
        );
        assert_eq!(uploaded.join().unwrap().body, "20000000");
    });
}
