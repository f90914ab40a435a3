//! Pages: reads all items of a list that is ordered by id.

use crate::{ClientError, MarketPage};

/// Calls `visit` for each item of a list that is ordered by id. `fetch` takes the cursor.
///
/// With an `AsyncFn` as the bound, the compiler could not prove that a caller is `Send`.
pub async fn try_for_each<
    T,
    F: Future<Output = Result<MarketPage<T>, ClientError>>,
    E: From<ClientError>,
>(
    fetch: impl Fn(Option<String>) -> F,
    mut visit: impl FnMut(T) -> Result<(), E>,
) -> Result<(), E> {
    let mut after = None::<String>;
    loop {
        let MarketPage { items, next } = fetch(after.clone()).await?;
        items.into_iter().try_for_each(&mut visit)?;
        if next == after.as_deref().unwrap_or("0") {
            return Ok(());
        }
        after = Some(next);
    }
}

/// Returns all items of such a list.
pub async fn collect<T, F: Future<Output = Result<MarketPage<T>, ClientError>>>(
    fetch: impl Fn(Option<String>) -> F,
) -> Result<Vec<T>, ClientError> {
    let mut items = Vec::new();
    let keep = |item| {
        items.push(item);
        Ok::<_, ClientError>(())
    };
    try_for_each(fetch, keep).await?;
    Ok(items)
}
