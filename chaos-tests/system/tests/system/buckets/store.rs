//! MinIO, SeaweedFS or Azurite on an address of its own, with an empty bucket.
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use trine_bucket::ObjectStoreConfig;
use trine_test_kit::{Program, localhost_ports, own_ip, target_dir, until_blocking};

pub(crate) const USER: &str = "tester";
/// Base64, because Azure demands that.
pub(crate) const SECRET: &str = "bm90LWZvci10aGUtbG9ncy0x";
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Creates a container with a signed request. The arguments are URL, account and key.
const CREATE_CONTAINER: &str = r#"
const [url, account, key] = process.argv.slice(1), date = new Date().toUTCString();
const signed = `PUT${"\n".repeat(12)}x-ms-date:${date}\nx-ms-version:2023-11-03\n/${account}${new URL(url).pathname}\nrestype:container`;
const signature = require("crypto").createHmac("sha256", Buffer.from(key, "base64")).update(signed).digest("base64");
const headers = {"x-ms-date": date, "x-ms-version": "2023-11-03", authorization: `SharedKey ${account}:${signature}`};
fetch(`${url}?restype=container`, {method: "PUT", headers}).then(answer => process.exit(answer.ok ? 0 : 1));
"#;

pub(crate) struct Store {
    program: Option<Program>,
    pub(crate) address: SocketAddr,
    /// The section of a node that uses the store.
    pub(crate) config: ObjectStoreConfig,
    pub(super) dir: TempDir,
}

impl Store {
    /// Starts the store that `TRINE_STORE` names. The default is MinIO.
    pub(crate) fn start() -> Self {
        match std::env::var("TRINE_STORE").as_deref().unwrap_or("minio") {
            "minio" => Self::plain_minio(),
            "seaweedfs" => Self::new().seaweedfs(),
            "azurite" => Self::new().azurite(),
            other => panic!("TRINE_STORE={other} is none of minio, seaweedfs and azurite"),
        }
    }

    pub(super) fn plain_minio() -> Self {
        Self::new().minio(&[])
    }

    /// Makes a bucket, or changes its configuration. curl signs a parameter correctly only with its `=`.
    pub(super) fn put(&self, path: &str, body: &str, headers: &[&str]) {
        let mut curl = self.signed_put(path, "UNSIGNED-PAYLOAD");
        curl.args(["--data-binary", body]).args(headers.iter().flat_map(|header| ["-H", *header]));
        let output = curl.output().unwrap();
        assert!(output.status.success(), "{path}: {output:?}");
    }

    /// Starts MinIO with TLS, a region, and the key `own` for sse-kms.
    pub(super) fn secured_minio() -> Self {
        let mut store = Self::new();
        let own = rcgen::generate_simple_self_signed([store.address.ip().to_string()]).unwrap();
        store.file("private.key", &own.signing_key.serialize_pem());
        store.config.ca_file = store.file("public.crt", &own.cert.pem());
        store.config.endpoint = format!("https://{}", store.address);
        store.config.region = "eu-north-1".into();
        store.minio(&[
            ("MINIO_SITE_REGION", "eu-north-1"),
            ("MINIO_KMS_SECRET_KEY", &format!("own:{}=", "A".repeat(43))),
        ])
    }

    /// Writes a file beside the store's data, and returns its path.
    pub(super) fn file(&self, name: &str, content: &str) -> String {
        let path = self.dir.path().join(name);
        std::fs::write(&path, content).unwrap();
        path.display().to_string()
    }

    fn new() -> Self {
        // SeaweedFS names Unix sockets after its ports, so two stores with equal ports would mix their data.
        let [port] = localhost_ports();
        let address = SocketAddr::from((own_ip(), port));
        let mut store =
            Self { program: None, address, config: ObjectStoreConfig::default(), dir: tempfile::tempdir().unwrap() };
        store.config = ObjectStoreConfig {
            url: "s3://telemetry/trine".into(),
            endpoint: format!("http://{address}"),
            credentials: "keys".into(),
            access_key_id_file: store.file("id", USER),
            secret_access_key_file: store.file("key", SECRET),
            archive_interval_s: 2,
            ..ObjectStoreConfig::default()
        };
        store
    }

    fn minio(self, variables: &[(&str, &str)]) -> Self {
        let mut server = program("tools/minio/bin/minio");
        server.args(["server", "data", "--certs-dir", ".", "--address", &self.address.to_string()]);
        server.envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off"), ("MINIO_CALLHOME_ENABLE", "off")]);
        server.envs([("MINIO_ROOT_USER", USER), ("MINIO_ROOT_PASSWORD", SECRET)]).envs(variables.iter().copied());
        let create = self.create_bucket();
        self.run(server, create)
    }

    fn seaweedfs(self) -> Self {
        let keys = json!([{"accessKey": USER, "secretKey": SECRET}]);
        let users = json!({"identities": [{"name": USER, "credentials": keys, "actions": ["Admin"]}]});
        let mut server = program("tools/weed/bin/weed");
        let (ip, port) = (self.address.ip(), self.address.port());
        let flags = format!(
            "server -dir=. -ip={ip} -ip.bind={ip} -master.telemetry=false -master.volumeSizeLimitMB=256 -volume.max=40 \
             -s3 -s3.port={port} -s3.port.iceberg=0 -s3.config"
        );
        server.args(flags.split(' ')).arg(self.file("users.json", &users.to_string()));
        let others =
            "master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc s3.port.grpc";
        server.args(others.split(' ').zip(localhost_ports::<7>()).map(|(flag, port)| format!("-{flag}={port}")));
        let create = self.create_bucket();
        self.run(server, create)
    }

    fn azurite(mut self) -> Self {
        let config = &mut self.config;
        config.url = "az://telemetry/trine".into();
        config.endpoint += &format!("/{USER}");
        config.account = USER.into();
        config.account_key_file = std::mem::take(&mut config.secret_access_key_file);
        config.access_key_id_file.clear();
        let mut server = program("tools/azurite/node_modules/.bin/azurite-blob");
        server.args(["--disableTelemetry", "--silent", "--blobHost", &self.address.ip().to_string()]);
        server
            .args(["--blobPort", &self.address.port().to_string()])
            .env("AZURITE_ACCOUNTS", format!("{USER}:{SECRET}"));
        let mut create = Command::new("node");
        create.args(["-e", CREATE_CONTAINER, &format!("{}/telemetry", config.endpoint), USER, SECRET]);
        self.run(server, create)
    }

    fn create_bucket(&self) -> Command {
        // The hash of an empty body.
        self.signed_put("telemetry", "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855")
    }

    fn signed_put(&self, path: &str, body_hash: &str) -> Command {
        let ObjectStoreConfig { endpoint, region, ca_file, .. } = &self.config;
        let region = if region.is_empty() { "us-east-1" } else { region };
        let mut curl = Command::new("curl");
        curl.args(["--fail-with-body", "--silent", "--show-error", "--noproxy", "*", "--max-time", "60", "-X", "PUT"]);
        curl.args(["--aws-sigv4", &format!("aws:amz:{region}:s3"), "--user", &format!("{USER}:{SECRET}")]);
        curl.args(["-H", &format!("x-amz-content-sha256: {body_hash}")]);
        if !ca_file.is_empty() {
            curl.args(["--cacert", ca_file]);
        }
        curl.arg(format!("{endpoint}/{path}"));
        curl
    }

    fn run(mut self, mut server: Command, mut create: Command) -> Self {
        let dir = self.dir.path();
        let program = self.program.insert(Program::start("store", server.current_dir(dir).env("HOME", dir), dir));
        until_blocking("the bucket", START_TIMEOUT, || {
            assert_eq!(program.ended(), None);
            let output = create.output().unwrap();
            output.status.success().then_some(()).ok_or_else(|| format!("{output:?}"))
        });
        self
    }
}

fn program(path: &str) -> Command {
    let path = target_dir().join(path);
    assert!(path.is_file(), "{} is not installed; run .ci/setup minio stores", path.display());
    Command::new(path)
}
