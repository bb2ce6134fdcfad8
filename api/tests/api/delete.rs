//! Refusals of Loki's delete API. Tests with real nodes cover the deletion itself.
use crate::client::Client;

#[tokio::test]
async fn a_wrong_request_is_refused_with_its_reason() {
    let client = Client::new();
    let query = "query=%7Ba%3D%22b%22%7D";
    for (parameters, reason) in [
        (String::new(), "query not set"),
        ("query=%7Ba".to_owned(), "invalid query expression: parse error at line 1, col 3"),
        (query.to_owned(), "start time not set"),
        (format!("{query}&start=1600000000000"), "invalid start time: require unix seconds or RFC3339 format"),
        (format!("{query}&start=1600000000&end=now"), "invalid end time"),
        (format!("{query}&start=1600000000&end=2200-01-01T00:00:00Z"), "deletes in the future are not allowed"),
        (format!("{query}&start=1600000000&end=2020-09-13T12:26:40Z"), "start time can't be greater than or equal"),
        (format!("{query}%7Cjson&start=1600000000&max_interval=1d"), "invalid max_interval"),
    ] {
        let answer = client.post(&format!("/loki/api/v1/delete?{parameters}"), &[], "").await;
        assert!(answer.status == 400 && answer.text().starts_with(reason), "{parameters}: {}", answer.text());
    }
    let answer = client.ask("DELETE", "/loki/api/v1/delete?request_id=x", &[], "").await;
    assert_eq!((answer.status.as_u16(), answer.text().trim()), (404, "could not find delete request with given id"));
    assert_eq!(client.get("/loki/api/v1/delete").await.text(), "[]");
}
