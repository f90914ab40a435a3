//! Calls for Grants: `grant` and `grants`.

use serde_json::{Value, json};
use weft_sdk::{Client, Error, GivenGrant, NewGrant, Time};
use weft_views::GrantView;

pub(crate) async fn give(client: &Client, grant: &NewGrant) -> Result<Value, Error> {
    let GivenGrant { id, expiry, shared, .. } = client.grant(grant).await?;
    Ok(json!({
        "id": id.to_string(), "expiry": expiry.map(Time::as_millis),
        "streams": shared.as_ref().map(|shared| &shared.streams),
        "share": shared.as_ref().map(|shared| shared.share.to_string()),
    }))
}

pub(crate) async fn list(client: &Client) -> Result<Value, Error> {
    let kind = client.node().kind().await?;
    let grants = client.grants().await?;
    let views = grants.iter().map(|info| {
        let mut view = GrantView::brief(info.decoded(), kind, info.void);
        let since = weft_sdk::grants::start_of(&info.decoded().rights);
        view.insert("since".to_owned(), since.map(Time::as_millis).into());
        view
    });
    Ok(views.collect())
}
