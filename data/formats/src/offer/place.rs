//! Places on the earth, and the circles in which a buyer searches.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

/// Mean radius of the earth, in km.
const EARTH_KM: f64 = 6_371.0;

/// Radius of an area that states none, in km.
const RADIUS_KM: f64 = 50.0;

/// A point in degrees of WGS 84.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema), schema(as = OfferPlace))]
#[serde(try_from = "Degrees")]
pub struct Place {
    /// Latitude, from -90 to 90.
    lat: f64,
    /// Longitude, from -180 to 180.
    lon: f64,
}

// Both numbers are within their ranges.
impl Eq for Place {}

#[derive(Deserialize)]
struct Degrees {
    lat: f64,
    lon: f64,
}

/// A circle around a place.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Area {
    /// The centre.
    pub centre: Place,
    /// The radius, in km.
    pub radius_km: f64,
}

impl Place {
    /// Latitude and longitude.
    pub const fn degrees(self) -> (f64, f64) {
        (self.lat, self.lon)
    }

    /// Distance on the great circle, in km.
    pub fn distance_km(self, other: Self) -> f64 {
        let half = |degrees: f64| (degrees.to_radians() / 2.0).sin().powi(2);
        let cosines = self.lat.to_radians().cos() * other.lat.to_radians().cos();
        let haversine = half(other.lat - self.lat) + cosines * half(other.lon - self.lon);
        2.0 * EARTH_KM * haversine.sqrt().min(1.0).asin()
    }
}

impl Area {
    /// Whether `place` is inside.
    pub fn contains(self, place: Place) -> bool {
        self.centre.distance_km(place) <= self.radius_km
    }

    /// The largest differences of latitude and longitude from the centre, in degrees.
    pub fn reach(self) -> (f64, f64) {
        let angle = self.radius_km / EARTH_KM;
        let has_pole = self.centre.lat.abs() + angle.to_degrees() >= 90.0;
        let east = (angle.sin() / self.centre.lat.to_radians().cos()).asin().to_degrees();
        (angle.to_degrees(), if has_pole || east.is_nan() { 180.0 } else { east })
    }
}

impl TryFrom<Degrees> for Place {
    type Error = &'static str;

    fn try_from(Degrees { lat, lon }: Degrees) -> Result<Self, Self::Error> {
        let is_valid = lat.abs() <= 90.0 && lon.abs() <= 180.0;
        is_valid
            .then_some(Self { lat, lon })
            .ok_or("the latitude is -90 to 90, the longitude -180 to 180")
    }
}

impl FromStr for Place {
    type Err = String;

    /// Reads `52.52,13.40`, also with spaces, with `geo:`, or as `52.52°N 13.40°E`.
    fn from_str(text: &str) -> Result<Self, String> {
        match parts(text).as_slice() {
            [lat, lon] => place(lat, lon),
            _ => Err(PLACE_FORM.to_owned()),
        }
    }
}

impl FromStr for Area {
    type Err = String;

    /// Reads a place with an optional radius in km, such as `52.52,13.40,10`.
    fn from_str(text: &str) -> Result<Self, String> {
        let (centre, radius_km) = match parts(text).as_slice() {
            [lat, lon] => (place(lat, lon)?, Some(RADIUS_KM)),
            [lat, lon, km] => (place(lat, lon)?, km.trim_end_matches("KM").parse().ok()),
            _ => return Err(format!("{PLACE_FORM}, and optionally a radius in km")),
        };
        let radius_km = radius_km.filter(|km: &f64| *km > 0.0 && km.is_finite());
        Ok(Self { centre, radius_km: radius_km.ok_or("expected a radius in km above 0")? })
    }
}

const PLACE_FORM: &str = "expected latitude and longitude in degrees, such as 52.52,13.40";

/// The numbers of `text`, each with the letters that follow it.
fn parts(text: &str) -> Vec<String> {
    let text = text.trim().trim_start_matches("geo:").to_uppercase().replace('−', "-");
    let mut parts: Vec<String> = Vec::new();
    for word in text.split([',', ';', ' ', '°', '(', ')']).filter(|word| !word.is_empty()) {
        match parts.last_mut().filter(|_| word.chars().all(char::is_alphabetic)) {
            Some(last) => last.push_str(word),
            None => parts.push(word.to_owned()),
        }
    }
    parts
}

fn place(lat: &str, lon: &str) -> Result<Place, String> {
    let degrees = |text: &str, plus: char, minus: char| match text.strip_suffix(minus) {
        Some(digits) => digits.parse().ok().map(|degrees: f64| -degrees),
        None => text.trim_end_matches(plus).parse().ok(),
    };
    let (lat, lon) = degrees(lat, 'N', 'S').zip(degrees(lon, 'E', 'W')).ok_or(PLACE_FORM)?;
    Ok(Degrees { lat, lon }.try_into()?)
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{},{}", self.lat, self.lon)
    }
}

impl fmt::Display for Area {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{},{}", self.centre, self.radius_km)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_give_one_place() {
        for text in
            ["-33.9,18.4", "(-33.9, 18.4)", "geo:-33.9,18.4", "33.9° S, 18.4° E", "−33.9 18.4"]
        {
            assert_eq!(text.parse(), Ok(Place { lat: -33.9, lon: 18.4 }), "{text}");
            assert_eq!(format!("{text}, 5 km").parse().map(|area: Area| area.radius_km), Ok(5.0));
        }
        for text in ["", "Berlin", "52,5,13,4", "91,0", "0,181", "nan,0", "1,2,0"] {
            assert!(text.parse::<Place>().is_err() && text.parse::<Area>().is_err(), "{text}");
        }
    }

    #[test]
    fn distances_cross_the_date_line() {
        let [west, east] = [-179.5, 179.5].map(|lon| Place { lat: 0.0, lon });
        assert_eq!(west.distance_km(east).round(), 111.0);
    }
}
