//! Flattens schemas: one object with all properties instead of an `allOf`.
//!
//! utoipa describes flattened fields and tagged enums with `allOf`. Many client generators
//! ignore such schemas or lose properties.

use serde_json::{Map, Value, json};

/// Schemas by name.
type Schemas = Map<String, Value>;

/// Replaces each `allOf`, at the top of a schema or of one of its variants.
pub(super) fn flatten(schemas: &mut Schemas) {
    let named = schemas.clone();
    for schema in schemas.values_mut() {
        if let Some(options) = schema.get_mut("oneOf").and_then(Value::as_array_mut) {
            for option in options {
                if option.get("allOf").is_some() {
                    *option = flat(option, &named);
                }
                if let Some(tag) = tag(option) {
                    option["title"] = tag;
                }
            }
        } else if schema.get("allOf").is_some() {
            *schema = flat(schema, &named);
        }
    }
}

/// Returns the schema as one object.
fn flat(schema: &Value, named: &Schemas) -> Value {
    if let Some(target) = schema["$ref"].as_str() {
        let name = target.rsplit('/').next().unwrap_or_default();
        return named.get(name).map_or(Value::Null, |schema| flat(schema, named));
    }
    if let Some(options) = schema["oneOf"].as_array() {
        // The properties of an optional part are all present or all missing.
        let part = options.iter().find(|option| option["type"] != "null");
        let mut part = part.map_or(Value::Null, |part| flat(part, named));
        if let Some(part) = part.as_object_mut() {
            part.insert("required".to_owned(), json!([]));
        }
        return part;
    }
    let Some(parts) = schema["allOf"].as_array() else { return schema.clone() };
    let mut required = Vec::new();
    let mut properties = Map::new();
    for part in parts {
        let part = &flat(part, named);
        required.extend(part["required"].as_array().into_iter().flatten().cloned());
        properties.extend(part["properties"].as_object().cloned().unwrap_or_default());
    }
    json!({
        "type": "object",
        "description": schema["description"].as_str().unwrap_or_default(),
        "required": required,
        "properties": properties,
    })
}

/// Returns the tag value of a variant.
fn tag(option: &Value) -> Option<Value> {
    let mut properties = option["properties"].as_object()?.values();
    let only = |property: &Value| match property["enum"].as_array()?.as_slice() {
        [value] => Some(value.clone()),
        _ => None,
    };
    properties.find_map(only)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_schema_become_one_object() {
        let text = json!({ "type": "string" });
        let object = |names: &[&str]| {
            let properties: Map<_, _> =
                names.iter().map(|name| ((*name).to_owned(), text.clone())).collect();
            json!({ "type": "object", "required": names, "properties": properties })
        };
        let part = json!({ "$ref": "#/components/schemas/Part" });
        let optional = json!({ "oneOf": [part, { "type": "null" }] });
        let tag = json!({ "required": ["kind"], "properties": { "kind": { "enum": ["cat"] } } });
        let mut schemas = Schemas::new();
        schemas.insert("Part".into(), object(&["a"]));
        schemas.insert("Whole".into(), json!({ "allOf": [part, object(&["b"])] }));
        schemas.insert("Perhaps".into(), json!({ "allOf": [optional, object(&["c"])] }));
        schemas.insert("Animal".into(), json!({ "oneOf": [{ "allOf": [part, tag] }] }));
        flatten(&mut schemas);
        assert_eq!(schemas["Part"], object(&["a"]));
        assert_eq!(schemas["Whole"]["properties"], object(&["a", "b"])["properties"]);
        assert_eq!(schemas["Whole"]["required"], json!(["a", "b"]));
        assert_eq!(schemas["Perhaps"]["properties"], object(&["a", "c"])["properties"]);
        assert_eq!(schemas["Perhaps"]["required"], json!(["c"]));
        let cat = &schemas["Animal"]["oneOf"][0];
        assert_eq!((&cat["title"], &cat["required"]), (&json!("cat"), &json!(["a", "kind"])));
    }
}
