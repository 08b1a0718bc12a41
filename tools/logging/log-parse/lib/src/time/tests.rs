use super::*;

fn clock_at(now: &str) -> Clock {
    Clock::new(Vec::new(), None, now)
}

/// Returns the time in UTC, or an empty string if it is not read.
fn read(clock: &Clock, text: &str) -> String {
    let mut out = Vec::new();
    if let LineTime::Given(stamp) = clock.field(text) {
        clock.write(&stamp, &mut out);
    }
    String::from_utf8(out).unwrap()
}

#[test]
fn all_notations_of_one_moment_agree() {
    let clock = clock_at("2026-02-01T00:00:00Z");
    for text in [
        "2026-01-31T13:00:05Z",
        "2026-01-31 14:00:05+01",
        "2026-01-31 18:30:05 +0530",
        "2026-01-31 14:00:05 CET",
        "2026-01-31 14:00:05 +0100 CET",
        "2026-01-31T14:00:05+01:00[Europe/Berlin]",
        "2026/01/31 13:00:05",
        "2026/01/31 - 13:00:05",
        "20260131T130005Z",
        "20260131130005",
        "260131 130005",
        "26/01/31 13:00:05",
        "31/Jan/2026:14:00:05 +0100",
        "31-Jan-2026 13:00:05 UTC",
        "Sat, 31 Jan 2026 08:00:05 -0500",
        "Sat Jan 31 13:00:05 2026",
        "Sat Jan 31 08:00:05 EST 2026",
        "Sat Jan 31 2026 14:00:05 GMT+0100",
        "Jan 31, 2026 1:00:05 PM",
        "Jan 31 13:00:05",
        "1769864405",
        "1.769864405e+09",
    ] {
        assert_eq!(read(&clock, text), "2026-01-31T13:00:05Z", "{text}");
    }
}

#[test]
fn keeps_up_to_nine_digits_of_a_second() {
    let clock = clock_at("2026-02-01T00:00:00Z");
    for (text, fraction) in [
        ("2026-01-31 12:00:00,5", "5"),
        ("2026-01-31T14:00:00.123456789+02:00", "123456789"),
        ("2026-01-31T12:00:00.1234567891Z", "123456789"),
        ("2026-01-31-12.00.00.000250", "000250"),
        ("20260131-12:0:0:96", "096"),
        ("01-31 12:00:00.811", "811"),
        ("1769860800.25", "25"),
        ("1769860800250", "250"),
        ("1769860800250000000", "250000000"),
    ] {
        assert_eq!(read(&clock, text), format!("2026-01-31T12:00:00.{fraction}Z"), "{text}");
    }
}

#[test]
fn does_not_read_what_is_partial_impossible_or_ambiguous() {
    let clock = clock_at("2026-03-02T00:00:00Z");
    for text in [
        "yesterday",
        "12",
        "2026-01-31 12:00:00 Mars",
        "2026-02-30 12:00:00",
        "0001-01-01T00:00:00Z",
        "2026-01-31 12:00:00 IST",
        "03/01/26 12:00:00",
        "01/03/2026 12:00:00",
    ] {
        assert_eq!(read(&clock, text), "", "{text}");
    }
}

#[test]
fn a_missing_year_is_that_of_the_latest_such_date() {
    for (date, now, year) in [
        ("Dec 31", "2026-01-01", "2025"),
        ("Jan  1", "2026-12-31", "2027"),
        ("Jun  3", "2026-06-02", "2026"),
        ("Jun  4", "2026-06-02", "2025"),
        ("Feb 29", "2026-06-02", "2024"),
    ] {
        let time = read(&clock_at(&format!("{now}T00:00:00Z")), &format!("{date} 12:00:00"));
        assert_eq!(&time[..4], year, "{date} on {now}");
    }
}

#[test]
fn the_local_zone_applies_where_a_line_names_none() {
    let in_zone = |zone: &str, text| {
        read(&Clock { zone: Some(zone.parse().unwrap()), ..clock_at("2026-08-01T00:00:00Z") }, text)
    };
    assert_eq!(in_zone("Europe/Berlin", "2026-01-31 12:00:00"), "2026-01-31T11:00:00Z");
    assert_eq!(in_zone("Europe/Berlin", "Jul 31 12:00:00"), "2026-07-31T10:00:00Z");
    assert_eq!(in_zone("Europe/Berlin", "2026-01-31T12:00:00Z"), "2026-01-31T12:00:00Z");
    assert_eq!(in_zone("-03:00", "2026-01-31 12:00:00"), "2026-01-31T15:00:00Z");
    assert_eq!(in_zone("Asia/Kolkata", "2026-01-31 12:00:00 IST"), "2026-01-31T06:30:00Z");
    assert_eq!(in_zone("Europe/Berlin", "2026-01-31 12:00:00 IST"), "");
    assert!("Berlin".parse::<LocalZone>().is_err());
}

#[test]
fn a_format_of_the_user_comes_first() {
    for (format, text, expected) in [
        ("%m/%d/%y %H:%M:%S", "01/02/26 12:00:00", "2026-01-02T12:00:00Z"),
        ("%d.%m.%Y %I:%M:%S%.f %p %z", "02.01.2026 01:00:00.25 PM +01:00", "2026-01-02T12:00:00.250Z"),
        ("%m.%d %H:%M:%S", "10.30 16:49:06", "2025-10-30T16:49:06Z"),
        ("%H:%M:%S", "23:59:00", "2026-01-31T23:59:00Z"),
        ("%s", "86400", "1970-01-02T00:00:00Z"),
    ] {
        let clock = Clock { formats: vec![format.parse().unwrap()], ..clock_at("2026-02-01T00:01:00Z") };
        assert_eq!(read(&clock, text), expected, "{format}");
    }

    assert!("yyyy-MM-dd HH:mm".parse::<TimeFormat>().is_err() && "%Y-%m-%d".parse::<TimeFormat>().is_err());
}

#[test]
fn a_runtime_time_with_nine_decimals_is_copied_only_if_it_is_valid() {
    let mut clock = clock_at("2026-02-01T00:00:00Z");
    for (text, is_valid) in [
        ("2026-01-31T12:00:00.123456789Z", true),
        ("2026-01-31T12:00:00.12345678xZ", false),
        ("2026-01-31T12:00:0x.123456789Z", false),
        ("2026-02-31T12:00:00.123456789Z", false),
    ] {
        let mut out = Vec::new();
        assert_eq!(clock.write_runtime_time(text, &mut out), is_valid, "{text}");
        assert_eq!(out, if is_valid { text.as_bytes() } else { b"" });
    }
}
