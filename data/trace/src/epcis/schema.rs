//! The fields of EPCIS 2.0 and their types. Fields that are not listed are extensions.

use self::Shape::{Flag, Identifier, List, Number, Object, OneOf, Step, Text, Time, Uri};

/// Type of a JSON value.
pub(super) enum Shape {
    Text,
    Number,
    Flag,
    Time,
    Offset,
    Uri,
    /// A URI. Seafood systems also write a bare UUID, and an empty text for none.
    Process,
    /// A URI whose GS1 key, if any, has the right check digit.
    Identifier,
    /// A standard business step or a URI.
    Step,
    /// A code of UN/ECE Recommendation 20.
    Unit,
    Context,
    OneOf(&'static [&'static str]),
    List(&'static Self),
    /// Required fields, and optional fields.
    Object(&'static [(&'static str, Self)], &'static [(&'static str, Self)]),
}

pub(super) const ANY_DOCUMENT: Shape = Object(
    &[("type", OneOf(&["EPCISDocument", "EPCISQueryDocument"])), ("@context", Shape::Context)],
    &[],
);

pub(super) const DOCUMENT: Shape = Object(
    &[("schemaVersion", Text), ("creationDate", Time), ("epcisBody", Object(&[EVENTS], &[]))],
    &[("epcisHeader", Object(&[], &[("epcisMasterData", Object(&[], &[VOCABULARIES]))]))],
);

pub(super) const QUERY_DOCUMENT: Shape = Object(
    &[("epcisBody", Object(&[("queryResults", Object(&[RESULTS], &[]))], &[]))],
    &[("schemaVersion", Text), ("creationDate", Time)],
);

pub(super) const READING: Shape = Object(&[("salt", Text), ("context", Shape::Context)], &[]);

/// One element of a vocabulary.
pub(super) const MASTER_DATA: Shape = Object(
    &[("type", Text), ("id", Identifier)],
    &[("attributes", List(&Object(&[("id", Text)], &[]))), ("children", List(&Uri))],
);

/// The fields that events of extension types have too.
pub(super) const ANY_EVENT: Shape = Object(
    &[("type", Text), ("eventTime", Time), ("eventTimeZoneOffset", Shape::Offset)],
    &[
        ("@context", Shape::Context),
        ("eventID", Uri),
        ("recordTime", Time),
        ("errorDeclaration", DECLARATION),
    ],
);

pub(super) const STANDARD_EVENT: Shape = Object(
    &[],
    &[
        ("action", OneOf(&["ADD", "OBSERVE", "DELETE"])),
        ("parentID", Identifier),
        ("epcList", List(&Identifier)),
        ("childEPCs", List(&Identifier)),
        ("inputEPCList", List(&Identifier)),
        ("outputEPCList", List(&Identifier)),
        ("quantityList", QUANTITIES),
        ("childQuantityList", QUANTITIES),
        ("inputQuantityList", QUANTITIES),
        ("outputQuantityList", QUANTITIES),
        ("transformationID", Shape::Process),
        ("bizStep", Step),
        ("disposition", Text),
        ("persistentDisposition", Object(&[], &[("set", List(&Text)), ("unset", List(&Text))])),
        ("readPoint", LOCATION),
        ("bizLocation", LOCATION),
        ("bizTransactionList", List(&Object(&[("bizTransaction", Uri)], &[("type", Text)]))),
        ("sourceList", List(&Object(&[("type", Text), ("source", Identifier)], &[]))),
        ("destinationList", List(&Object(&[("type", Text), ("destination", Identifier)], &[]))),
        ("sensorElementList", List(&SENSOR_ELEMENT)),
        ("ilmd", ANY_OBJECT),
    ],
);

const ANY_OBJECT: Shape = Object(&[], &[]);
const EVENTS: (&str, Shape) = ("eventList", List(&ANY_OBJECT));
const RESULTS: (&str, Shape) = ("resultsBody", Object(&[EVENTS], &[VOCABULARIES]));
const VOCABULARIES: (&str, Shape) = (
    "vocabularyList",
    List(&Object(&[("type", Text)], &[("vocabularyElementList", List(&ANY_OBJECT))])),
);
const DECLARATION: Shape =
    Object(&[("declarationTime", Time)], &[("reason", Text), ("correctiveEventIDs", List(&Uri))]);
const LOCATION: Shape = Object(&[("id", Identifier)], &[]);
const QUANTITIES: Shape =
    List(&Object(&[("epcClass", Identifier)], &[("quantity", Number), ("uom", Shape::Unit)]));
const SENSOR_ELEMENT: Shape =
    Object(&[], &[("sensorMetadata", SENSOR), ("sensorReport", List(&SENSOR))]);
const SENSOR: Shape = Object(
    &[],
    &[
        ("type", Text),
        ("time", Time),
        ("startTime", Time),
        ("endTime", Time),
        ("deviceID", Uri),
        ("rawData", Uri),
        ("value", Number),
        ("minValue", Number),
        ("maxValue", Number),
        ("meanValue", Number),
        ("sDev", Number),
        ("percRank", Number),
        ("percValue", Number),
        ("stringValue", Text),
        ("booleanValue", Flag),
        ("uom", Text),
    ],
);
