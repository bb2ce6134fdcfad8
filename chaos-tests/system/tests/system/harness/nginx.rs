//! Debian's nginx as a reverse proxy, with its default settings.
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use trine_test_kit::{Http, Program, installed, own_address, until};

const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Starts an nginx whose one server has these directives, such as `location / { proxy_pass URL; }`.
pub(crate) async fn start_nginx(directives: &str, dir: &Path) -> (Http, Program) {
    let address = own_address();
    let dir = dir.join(format!("nginx-{}-{}", address.ip(), address.port()));
    std::fs::create_dir(&dir).expect("the directory can be made");
    let config = format!(
        "daemon off; master_process off; pid {dir}/nginx.pid; error_log stderr; events {{}} http {{ access_log off; \
         client_body_temp_path {dir}/body; proxy_temp_path {dir}/proxy; fastcgi_temp_path {dir}/fastcgi; \
         uwsgi_temp_path {dir}/uwsgi; scgi_temp_path {dir}/scgi; server {{ listen {address}; {directives} }} }}",
        dir = dir.display(),
    );
    let file = dir.join("nginx.conf");
    std::fs::write(&file, config).expect("the configuration can be written");
    let mut command = Command::new(installed("nginx", "nginx-light"));
    let program = Program::start("nginx", command.arg("-p").arg(&dir).arg("-c").arg(&file), &dir);
    let http = Http::new(&format!("http://{address}"));
    until("an answer of nginx", START_TIMEOUT, || http.try_get("/", &[])).await;
    (http, program)
}
