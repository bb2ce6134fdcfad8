//! The cause of a failed request, in few words.
use std::error::Error;
use std::io;
use std::iter::successors;

/// Returns the last source of an error, such as "connection refused". Those before it only name the client's layers.
pub fn root_cause(error: &(dyn Error + 'static)) -> String {
    let root = successors(Some(error), |&cause| cause.source()).last().unwrap_or(error);
    match root.downcast_ref().and_then(io::Error::raw_os_error) {
        Some(code) => root.to_string().replace(&format!(" (os error {code})"), "").to_lowercase(),
        None => root.to_string(),
    }
}
