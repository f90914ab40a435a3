//! Core Business Vocabulary (CBV) 2.0: the standard words of events, in their three spellings.

/// The business steps.
pub const STEPS: &[&str] = &[
    "accepting",
    "arriving",
    "assembling",
    "collecting",
    "commissioning",
    "consigning",
    "creating_class_instance",
    "cycle_counting",
    "decommissioning",
    "departing",
    "destroying",
    "disassembling",
    "dispensing",
    "encoding",
    "entering_exiting",
    "holding",
    "inspecting",
    "installing",
    "killing",
    "loading",
    "other",
    "packing",
    "picking",
    "receiving",
    "removing",
    "repackaging",
    "repairing",
    "replacing",
    "reserving",
    "retail_selling",
    "sampling",
    "sensor_reporting",
    "shipping",
    "staging_outbound",
    "stock_taking",
    "stocking",
    "storing",
    "transporting",
    "unloading",
    "unpacking",
    "void_shipping",
];

/// Start of the steps for those critical tracking events of FSMA 204 that the CBV lacks.
pub const TRACKING_EVENT: &str = "urn:weft:cte:";

/// The step of an event which states that goods moved with a container. Traces take it as a lead.
pub const CONSIGNMENT: &str = "urn:weft:step:consignment";

/// Start of a standard value, and the character between the name of its vocabulary and the word.
const SPELLINGS: [(&str, char); 4] = [
    ("urn:epcglobal:cbv:", ':'),
    ("https://ref.gs1.org/cbv/", '-'),
    ("https://ns.gs1.org/cbv/", '-'),
    ("cbv:", '-'),
];

/// The word of a standard URN or URL, such as `shipping`. Other values stay unchanged.
pub fn word(value: &str) -> &str {
    if let Some(word) = value.strip_prefix(TRACKING_EVENT) {
        return word;
    }
    let split = |(start, separator): (&str, char)| value.strip_prefix(start)?.split_once(separator);
    SPELLINGS.into_iter().find_map(split).map_or(value, |(_, word)| word)
}

/// The name of an attribute without its namespace, for which each document chooses a prefix.
pub(crate) fn local_name(attribute: &str) -> &str {
    attribute.rsplit([':', '#', '/']).next().unwrap_or(attribute)
}
