//! `trine login`, `trine logout` and `trine whoami`.
use std::io::{BufRead, IsTerminal, Read};
use std::time::Duration;

use clap::Args;
use reqwest::{Method, StatusCode};
use trine_protocol::credentials::LOGIN_PREFIX;
use trine_protocol::text::columns::{listed, printable};
use trine_protocol::whoami::{self, Caller, SignInOptions};

use crate::admin::with_selectors;
use crate::client::connection::NodeAddress;
use crate::client::{Client, Failure, block_on, logins};
use crate::error::{Error, io};
use crate::moment::{now_ms, span};
use crate::out;

const TIMEOUT: Duration = Duration::from_secs(30);
const VALUE_BYTES_MAX: u64 = 1024;
/// Earlier releases may ask for an admin's token on a path that they do not know.
const LACKS_ROUTE: [StatusCode; 3] = [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN, StatusCode::NOT_FOUND];

const EXAMPLES: &str = "Examples:
  export TRINE_URL=https://trine.example.org
  trine login      # prints an address for your browser
  trine whoami
  trine logout";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct LoginFlags {
    #[command(flatten)]
    node: NodeAddress,
}

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct WhoamiFlags {
    /// Print the JSON document of the API.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    node: NodeAddress,
}

fn client(NodeAddress { url, sign_in }: &NodeAddress) -> Result<Client, Error> {
    Client::new(url, sign_in, TIMEOUT)
}

pub fn login(LoginFlags { node }: &LoginFlags) -> Result<(), Error> {
    block_on(async {
        let client = client(node)?;
        let options = match client.get::<SignInOptions>("/login/options", &[]).await {
            Err(failure) if LACKS_ROUTE.iter().any(|status| failure.has_status(*status)) => SignInOptions::default(),
            options => options?,
        };
        let public_url = options.public_url.ok_or_else(|| {
            Error::Query(format!(
                "{} has no company sign-in; ask an admin for a token, and set TRINE_TOKEN",
                client.url
            ))
        })?;
        out::note(format_args!("Open {}/login/terminal in a browser.\nPaste the login here:", printable(&public_url)))?;
        let value = read_value()?;
        let caller: Caller =
            client.send(client.request(Method::GET, whoami::PATH).bearer_auth(&value)).await?.json()?;
        let name =
            caller.name.ok_or_else(|| Error::Query("the node does not know this login; create a new one".into()))?;
        let file = logins::write(&node.url, &value).map_err(io("store the login"))?;
        out::line(format_args!("signed in as {}; the login is in {}", printable(&name), file.display()))?;
        if node.sign_in.has_own_credentials() {
            out::note(
                "warning: a flag or a variable such as TRINE_TOKEN has other credentials, and commands use those",
            )?;
        }
        Ok(())
    })
}

/// A terminal does not show the value.
fn read_value() -> Result<String, Error> {
    let (stdin, terminal, mut text) = (std::io::stdin(), console::Term::stderr(), String::new());
    if stdin.is_terminal() && terminal.is_term() {
        text = terminal.read_secure_line().map_err(io("read the login"))?;
    } else {
        stdin.lock().take(VALUE_BYTES_MAX).read_line(&mut text).map_err(io("read the login"))?;
    }
    let value = text.trim_start_matches('\u{feff}').trim();
    if !value.starts_with(LOGIN_PREFIX) || !value.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Error::Query(format!("this is not a login; paste the line that begins with {LOGIN_PREFIX}")));
    }
    Ok(value.to_owned())
}

pub fn logout(LoginFlags { node }: &LoginFlags) -> Result<(), Error> {
    let client = client(node)?;
    let Some(value) = logins::read(&node.url) else {
        return out::line(format_args!("not signed in at {}", client.url));
    };
    // The file stays after a failure, so that the command can end the login later.
    block_on(async { Ok(client.send(client.request(Method::POST, "/logout").bearer_auth(value)).await?) })?;
    logins::remove(&node.url).map_err(io("remove the stored login"))?;
    out::line(format_args!("signed out at {}", client.url))
}

pub fn whoami(WhoamiFlags { json, node }: &WhoamiFlags) -> Result<(), Error> {
    let client = client(node)?;
    let caller: Caller = block_on(async {
        client.get(whoami::PATH, &[]).await.map_err(|failure| match failure {
            Failure::Refused { status: StatusCode::UNAUTHORIZED, text, .. } => {
                let document: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
                let reason = printable(document["error"].as_str().unwrap_or(&text));
                Error::Query(format!(
                    "{} does not know you; run `trine login`, or set TRINE_TOKEN ({reason})",
                    client.url
                ))
            }
            failure => failure.into(),
        })
    })?;
    out::document(*json, &caller, || described(&caller, now_ms()))
}

fn described(Caller { required, name, issuer, subject, ends_unix_ms, rights }: &Caller, now_ms: i64) -> String {
    let mut rows = Vec::new();
    let mut add = |key: &str, value: String| rows.push(vec![key.to_owned(), value]);
    add(if issuer.is_some() { "account" } else { "token" }, name.clone().unwrap_or_else(|| "none".to_owned()));
    if let Some((issuer, subject)) = issuer.as_ref().zip(subject.as_ref()) {
        add("issuer", format!("{issuer}, subject {subject}"));
    }
    if let Some(ends_ms) = ends_unix_ms {
        add("ends", format!("in {}", span(ends_ms - now_ms)));
    }
    for right in rights {
        let place = if right.tenants.is_empty() {
            "the cluster".to_owned()
        } else {
            with_selectors(&right.tenants, &right.only)
        };
        add("right", format!("{} in {place}", right.scopes.join(", ")));
    }
    if !required {
        add("note", "access.mode is not `required`, so requests without credentials have all rights".to_owned());
    } else if rights.is_empty() {
        add("right", "none; ask an admin for a grant, and sign in again".to_owned());
    }
    listed(&rows)
}
