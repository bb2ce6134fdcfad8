//! The sections `sigv4` and `azuread`, against an identity service on loopback.
use bytes::Bytes;
use http::Request;
use trine_collect::config::{RemoteWrites, load};

use super::identity::grant;
use super::*;

/// Leads every source to the mock.
const ENDPOINTS: &str = "AWS_ENDPOINT_URL_STS=URL/sts AWS_EC2_METADATA_SERVICE_ENDPOINT=URL/ec2 \
    AZURE_AUTHORITY_HOST=URL IDENTITY_ENDPOINT=URL/managed";

fn read(section: &str) -> RemoteWrites {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("remote_write:\n- {{url: 'http://127.0.0.1:1', {section}}}\n")).unwrap();
    load(file.path()).unwrap().remote_write
}

/// Signs two requests, and returns the second. `URL` stands for the service, and `=FILE` for the pod's token.
async fn sign(service: &Mock, section: &str, variables: &str) -> Result<Request<Bytes>, SignError> {
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "pod-token").unwrap();
    let variables = format!("{ENDPOINTS} {variables}").replace("=URL", &format!("={}", service.url));
    let variables = pairs(&variables.replace("=FILE", &format!("={}", token.path().display()))).collect();
    let section = read(section);
    assert!(section.problems.is_empty(), "{:?}", section.problems);
    let signer = Signer::new(&section.entries[0], variables)?.unwrap();
    let mut request = Request::post("http://127.0.0.1:1/ws//write?a=//").body(Bytes::from("samples")).unwrap();
    signer.sign(&mut request.clone()).await?;
    signer.sign(&mut request).await?;
    assert!(request.headers()["authorization"].is_sensitive());
    Ok(request)
}

fn service() -> Mock {
    Mock::start(|request| reply(200, &[], grant(&request.path)))
}

#[tokio::test]
async fn sigv4_takes_the_first_source_of_the_chain_and_keeps_its_answer() {
    let pod = "AWS_CONTAINER_CREDENTIALS_FULL_URI=URL/pod AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=FILE";
    let web = format!("{pod} AWS_ROLE_ARN=role AWS_WEB_IDENTITY_TOKEN_FILE=FILE");
    let keys = format!("{web} AWS_ACCESS_KEY_ID=variable AWS_SECRET_ACCESS_KEY=hush AWS_SESSION_TOKEN=own");
    let machine = ["/ec2/latest/api/token", "/ec2/latest/meta-data/iam/security-credentials/"];
    for (section, variables, id, token, paths) in [
        ("access_key: entry, secret_key: hush", &*keys, "entry", "", vec![]),
        ("", &*keys, "variable", "own", vec![]),
        ("", &*web, "granted", "b", vec!["/sts"]),
        ("", pod, "granted", "b", vec!["/pod"]),
        ("role_arn: other", pod, "granted", "b", vec!["/pod", "/sts"]),
        ("", "", "granted", "b", vec![machine[0], machine[1], "/ec2/latest/meta-data/iam/security-credentials/word"]),
    ] {
        let service = service();
        let variables = format!("{variables} AWS_REGION=eu-west-1");
        let request = sign(&service, &format!("sigv4: {{{section}}}"), &variables).await.unwrap();
        let header = |name: &str| request.headers().get(name).map_or("", |value| value.to_str().unwrap());
        for part in [&*format!("Credential={id}/"), "/eu-west-1/aps/aws4_request"] {
            assert!(header("authorization").contains(part), "{variables}: {}", header("authorization"));
        }
        assert_eq!(header("x-amz-security-token"), token, "{variables}");
        assert_eq!(request.uri().to_string(), "http://127.0.0.1:1/ws/write?a=//");
        assert_eq!(Vec::from_iter(service.requests().into_iter().map(|request| request.path)), paths);
    }
}

#[tokio::test]
async fn a_role_is_assumed_with_the_keys_and_the_details_of_the_entry() {
    let service = service();
    let role = "role_arn: 'arn:aws:iam::1:role/a', external_id: ext, session_name: own, tags: {team: a}";
    let section = format!("sigv4: {{region: eu-west-1, access_key: entry, secret_key: hush, {role}}}");
    sign(&service, &section, "AWS_REGION=us-east-2").await.unwrap();
    let asked = service.requests().pop().unwrap();
    assert!(["Credential=entry/", "/eu-west-1/sts/"].iter().all(|part| asked.header("authorization").contains(part)));
    assert_eq!(
        asked.text(),
        "Action=AssumeRole&Version=2011-06-15&RoleArn=arn%3Aaws%3Aiam%3A%3A1%3Arole%2Fa&DurationSeconds=900\
         &RoleSessionName=own&ExternalId=ext&Tags.member.1.Key=team&Tags.member.1.Value=a"
    );
}

#[tokio::test]
async fn azuread_asks_its_source_once_for_a_token_of_the_monitor() {
    let pod = "AZURE_CLIENT_ID=pod AZURE_TENANT_ID=env AZURE_FEDERATED_TOKEN_FILE=FILE";
    let secret = format!("{pod} AZURE_CLIENT_SECRET=hush");
    let public = "scope=https://monitor.azure.com//.default";
    for (section, variables, path, expected) in [
        ("managed_identity: {client_id: a}", pod, "/managed", "client_id=a resource=https://monitor.azure.com/"),
        ("managed_identity: {}, cloud: AzureChina", "", "/managed", "resource=https://monitor.azure.cn/"),
        (
            "workload_identity: {client_id: a, tenant_id: t}",
            pod,
            "/t/oauth2/v2.0/token",
            &*format!("client_id=a client_assertion=pod-token {public}"),
        ),
        (
            "oauth: {client_id: a, client_secret: 'b&c', tenant_id: t}, cloud: AzureGovernment",
            "",
            "/t/oauth2/v2.0/token",
            "client_id=a client_secret=b&c scope=https://monitor.azure.us//.default",
        ),
        ("sdk: {}", &*secret, "/env/oauth2/v2.0/token", &*format!("client_id=pod client_secret=hush {public}")),
        ("sdk: {tenant_id: t}, scope: own", pod, "/t/oauth2/v2.0/token", "client_assertion=pod-token scope=own"),
        ("sdk: {}", "AZURE_CLIENT_ID=a", "/managed", "client_id=a resource=https://monitor.azure.com/"),
    ] {
        let service = service();
        let request = sign(&service, &format!("azuread: {{{section}}}"), variables).await.unwrap();
        assert_eq!(request.headers()["authorization"], "Bearer granted");
        let asked = service.requests();
        assert_eq!((asked.len(), &*asked[0].path), (1, path), "{section}");
        let form = asked[0].query.clone() + &asked[0].text();
        let sent = Vec::from_iter(form_urlencoded::parse(form.as_bytes()).into_owned());
        assert!(pairs(expected).all(|pair| sent.contains(&pair)) && !form.contains("storage"), "{section}: {form}");
    }
}

#[tokio::test]
async fn a_failure_has_a_remedy_for_the_entry_and_no_secret() {
    let service = Mock::start(|request| reply(401, &[], format!(r#"{{"error":"invalid_client"}} {}"#, request.text())));
    for (section, variables, remedy, requests) in [
        ("sigv4: {}", "", "set sigv4.region", 0),
        ("sigv4: {region: a}", "AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY is missing", 0),
        ("sigv4: {region: a}", "AWS_PROFILE=a", "AWS_PROFILE is not supported", 0),
        ("sigv4: {region: a}", "AWS_EC2_METADATA_DISABLED=true", "finds no credentials", 0),
        ("sigv4: {region: a, access_key: a, secret_key: hush, role_arn: a, external_id: hush}", "", "answered 401", 1),
        ("azuread: {sdk: {}}", "AZURE_CLIENT_SECRET=hush", "AZURE_TENANT_ID is missing", 0),
        ("azuread: {oauth: {client_id: a, client_secret: hush, tenant_id: t}}", "", "check the credentials", 1),
    ] {
        let before = service.requests().len();
        let error = sign(&service, section, variables).await.unwrap_err();
        let text = format!("{error} {error:?} {:?}", read(section));
        assert!(text.contains(remedy) && !text.contains("hush") && !text.contains("object_store"), "{text}");
        assert_eq!(service.requests().len() - before, requests, "{text}");
    }
}

#[test]
fn an_entry_that_cannot_sign_is_refused_when_it_is_read() {
    for (section, reason) in [
        ("sigv4: {}, bearer_token: a", "keep only one"),
        ("sigv4: {}, azuread: {sdk: {}}", "keep only one"),
        ("sigv4: {region: a/b}", "sigv4.region"),
        ("sigv4: {access_key: a}", "both access_key and secret_key"),
        ("sigv4: {profile: a}", "profile is not supported"),
        ("sigv4: {external_id: a}", "needs role_arn"),
        ("azuread: {}", "exactly one"),
        ("azuread: {sdk: {}, managed_identity: {}}", "exactly one"),
        ("azuread: {sdk: {}, cloud: Mars}", "azuread.cloud"),
        ("azuread: {sdk: {tenant_id: a/b}}", "tenant_id"),
        ("azuread: {oauth: {client_id: a}}", "needs client_id, client_secret"),
        ("azuread: {workload_identity: {client_id: a}}", "needs client_id and tenant_id"),
        ("azuread: {certificate: {client_id: a}}", "certificate is not supported"),
    ] {
        let section = read(section);
        assert!(section.entries.is_empty() && format!("{:?}", section.problems).contains(reason), "{section:?}");
    }
}
