//! The files that a Confluent registry knows without a reference, besides those in `google/protobuf`. They have
//! only the names and numbers that decoding needs.

/// Returns the source of a built-in file.
pub(crate) fn source(name: &str) -> Option<String> {
    let (package, definitions) = match name {
        "confluent/meta.proto" => return Some(include_str!("builtin/meta.proto").to_owned()),
        "confluent/type/decimal.proto" | "confluent/types/decimal.proto" => {
            ("confluent.type", message("Decimal", "bytes value, uint32 precision, int32 scale"))
        }
        _ => ("google.type", google_type(name.strip_circumfix("google/type/", ".proto")?)?),
    };
    Some(format!("syntax = 'proto3'; package {package}; {definitions}"))
}

/// Returns whether an import needs no file of the user's and no reference.
pub fn is_builtin(name: &str) -> bool {
    name.starts_with("google/protobuf/") || source(name).is_some()
}

fn google_type(file: &str) -> Option<String> {
    let import =
        |file: &str, definitions: String| format!("import 'google/protobuf/{file}.proto'; {definitions}");
    Some(match file {
        "calendar_period" => {
            labels("CalendarPeriod", "CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR")
        }
        "color" => import(
            "wrappers",
            message("Color", "float red, float green, float blue, google.protobuf.FloatValue alpha"),
        ),
        "date" => message("Date", "int32 year, int32 month, int32 day"),
        "datetime" => {
            let fields = "int32 year, int32 month, int32 day, int32 hours, int32 minutes, int32 seconds, int32 nanos, \
                google.protobuf.Duration utc_offset, TimeZone time_zone";
            import(
                "duration",
                message("DateTime", fields) + &message("TimeZone", "string id, string version"),
            )
        }
        "dayofweek" => labels(
            "DayOfWeek",
            "DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY",
        ),
        "decimal" => message("Decimal", "string value"),
        "expr" => message("Expr", "string expression, string title, string description, string location"),
        "fraction" => message("Fraction", "int64 numerator, int64 denominator"),
        "interval" => import(
            "timestamp",
            message("Interval", "google.protobuf.Timestamp start_time, google.protobuf.Timestamp end_time"),
        ),
        "latlng" => message("LatLng", "double latitude, double longitude"),
        "localized_text" => message("LocalizedText", "string text, string language_code"),
        "money" => message("Money", "string currency_code, int64 units, int32 nanos"),
        "month" => labels(
            "Month",
            "MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER",
        ),
        "phone_number" => {
            message("PhoneNumber", "optional string e164_number, PhoneShortCode short_code, string extension")
                + &message("PhoneShortCode", "string region_code, string number")
        }
        "postal_address" => message(
            "PostalAddress",
            "int32 revision, string region_code, string language_code, string postal_code, string sorting_code, \
                string administrative_area, string locality, string sublocality, repeated string address_lines, \
                repeated string recipients, string organization",
        ),
        "quaternion" => message("Quaternion", "double x, double y, double z, double w"),
        "timeofday" => message("TimeOfDay", "int32 hours, int32 minutes, int32 seconds, int32 nanos"),
        _ => return None,
    })
}

/// Declares a message whose fields are numbered from one.
fn message(name: &str, fields: &str) -> String {
    let fields: String =
        fields.split(',').zip(1..).map(|(field, number)| format!("{field} = {number};")).collect();
    format!("message {name} {{ {fields} }}")
}

/// Declares an enum whose labels are numbered from zero.
fn labels(name: &str, labels: &str) -> String {
    let labels: String =
        labels.split(' ').zip(0..).map(|(label, number)| format!("{label} = {number};")).collect();
    format!("enum {name} {{ {labels} }}")
}
