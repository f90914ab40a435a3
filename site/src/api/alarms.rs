//! Alarm rules and incidents. These routes need no progress of the ledger.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::{Path, Query, State, rejection::QueryRejection},
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use weft_routes::routes;
use weft_sdk::Error;
use weft_site_api::credentials::CredentialKind;
use weft_watch::{Sensor, incidents::Acknowledgement};

use super::{Answer, JsonBody, Routes};
use crate::{
    access::{
        audiences::{INCIDENTS, OPERATING, VIEWING},
        caller::LoggedIn,
    },
    alarms::{
        self, IncidentPage, ListedIncident, ListedRule, NewAcknowledgement, NewRule, Pause,
        RuleChange, SensorSelection,
        incidents::{self, IncidentQuery},
    },
    credentials,
    journal::{Effect, Source},
    site::Site,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "alarms";

        /// Stores an alarm rule, and applies it to the newest readings.
        post "/site/v1/alarms" => add, (OPERATING, Effect::Changes(&[Source::Rules])), (
            operation_id = "addAlarmRule", request_body = NewRule,
            responses((status = 200, body = ListedRule)),
        );

        /// Lists the alarm rules, with their open alarms and problems.
        get "/site/v1/alarms" => list, (VIEWING, Effect::None), (
            operation_id = "listAlarmRules", responses((status = 200, body = Vec<ListedRule>)),
        );

        /// Sends a test message to each receiver of a rule.
        ///
        /// A receiver whose problem is null has accepted the message.
        post "/site/v1/alarms/{name}/tests" => test, (OPERATING, Effect::None), (
            operation_id = "testAlarmRule", responses((status = 200, body = ListedRule)),
        );

        /// Removes an alarm rule and its waiting reports.
        delete "/site/v1/alarms/{name}" => remove, (OPERATING, Effect::Changes(&[Source::Rules])), (
            operation_id = "removeAlarmRule", responses((status = 200, body = ListedRule)),
        );

        /// Changes an alarm rule, and keeps the open incidents that it still checks.
        patch "/site/v1/alarms/{name}" => edit, (OPERATING, Effect::Changes(&[Source::Rules])), (
            operation_id = "editAlarmRule", request_body = RuleChange,
            responses((status = 200, body = ListedRule)),
        );

        /// Holds back the alarms and reminders of a rule for a time.
        post "/site/v1/alarms/{name}/pause" => pause,
            (OPERATING, Effect::Changes(&[Source::Rules])), (
            operation_id = "pauseAlarmRule", request_body = Pause,
            responses((status = 200, body = ListedRule)),
        );

        /// Ends the pause of a rule.
        delete "/site/v1/alarms/{name}/pause" => resume,
            (OPERATING, Effect::Changes(&[Source::Rules])), (
            operation_id = "resumeAlarmRule", responses((status = 200, body = ListedRule)),
        );

        /// Ends the incidents of sensors, and stops watching each one until it sends again.
        ///
        /// If a stream has a sensor with exactly these tags, only that one is forgotten. Otherwise
        /// each sensor with at least these tags is.
        post "/site/v1/forgotten-sensors" => forget, (OPERATING, Effect::Writes), (
            operation_id = "forgetSensors", request_body = SensorSelection,
            responses((status = 200, body = Vec<Sensor>)),
        );

        /// Lists incidents, the newest first.
        get "/site/v1/incidents" => list_incidents, (INCIDENTS, Effect::None), (
            operation_id = "listIncidents", params(IncidentQuery),
            responses((status = 200, body = IncidentPage)),
        );

        /// Returns one incident.
        get "/site/v1/incidents/{id}" => show_incident, (INCIDENTS, Effect::None), (
            operation_id = "showIncident", params(("id" = u64, Path)),
            responses((status = 200, body = ListedIncident)),
        );

        /// Stops the reminders of incidents, and adds a note to each one, also after its end.
        ///
        /// With an unknown id, nothing changes.
        post "/site/v1/acknowledgements" => acknowledge, (INCIDENTS, Effect::Writes), (
            operation_id = "acknowledgeIncidents", request_body = NewAcknowledgement,
            responses((status = 200, body = Acknowledgement)),
        );
    }
}

async fn add(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(request): JsonBody<Value>,
) -> Answer<ListedRule> {
    let name = request.pointer("/rule/name").and_then(Value::as_str).unwrap_or_default().to_owned();
    let new: NewRule = parse(&site, &name, request)?;
    let added = alarms::add(&site, new).await?;
    credentials::record(&site, &login, CredentialKind::Alarm, &added.rule.name)?;
    Ok(Json(added))
}

async fn list(State(site): State<Arc<Site>>) -> Answer<Vec<ListedRule>> {
    Ok(Json(alarms::list(&site)))
}

async fn test(State(site): State<Arc<Site>>, Path(name): Path<String>) -> Answer<ListedRule> {
    Ok(Json(alarms::test(&site, &name).await?))
}

async fn remove(State(site): State<Arc<Site>>, Path(name): Path<String>) -> Answer<ListedRule> {
    Ok(Json(alarms::remove(&site, name).await?))
}

async fn edit(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(request): JsonBody<Value>,
) -> Answer<ListedRule> {
    let change: RuleChange = parse(&site, &name, request)?;
    let edited = alarms::edit(&site, &name, change).await?;
    // The last editor has decided which values go to whom.
    credentials::record(&site, &login, CredentialKind::Alarm, &name)?;
    Ok(Json(edited))
}

/// Reads a request about the rule `name`, which keeps all that the request omits.
fn parse<T: DeserializeOwned>(site: &Site, name: &str, mut request: Value) -> Result<T, Error> {
    alarms::complete(site, name, &mut request);
    serde_json::from_value(request)
        .map_err(|error| Error::usage(format!("invalid request: {error}")))
}

async fn pause(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(pause): JsonBody<Pause>,
) -> Answer<ListedRule> {
    Ok(Json(alarms::pause(&site, name, Some(pause), login.name).await?))
}

async fn resume(State(site): State<Arc<Site>>, Path(name): Path<String>) -> Answer<ListedRule> {
    Ok(Json(alarms::pause(&site, name, None, None).await?))
}

async fn forget(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(selection): JsonBody<SensorSelection>,
) -> Answer<Vec<Sensor>> {
    Ok(Json(alarms::forget(&site, login.actor(), selection).await?))
}

async fn list_incidents(
    State(site): State<Arc<Site>>,
    query: Result<Query<IncidentQuery>, QueryRejection>,
) -> Answer<IncidentPage> {
    Ok(Json(incidents::list(&site, &query.map_err(Error::usage)?.0).await?))
}

async fn show_incident(
    State(site): State<Arc<Site>>,
    Path(id): Path<String>,
) -> Answer<ListedIncident> {
    Ok(Json(incidents::show(&site, &id).await?))
}

async fn acknowledge(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(new): JsonBody<NewAcknowledgement>,
) -> Answer<Acknowledgement> {
    Ok(Json(incidents::acknowledge(&site, login.actor(), new).await?))
}
