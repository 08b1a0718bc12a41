//! Tests of the RPM database readers.
//!
//! `tests/rpm/make` generated the fixtures, except for ndb: no available tool writes that format, so
//! `build_ndb` builds it from its description.

use super::*;

const BERKELEY_DATABASE: &[u8] = include_bytes!("../../tests/rpm/Packages");
const SQLITE_DATABASE: &[u8] = include_bytes!("../../tests/rpm/rpmdb.sqlite");
const SQLITE_WAL: &[u8] = include_bytes!("../../tests/rpm/rpmdb.sqlite-wal");

fn parse(database: &[u8], wal: &[u8]) -> FileScan {
    parse_database("var/lib/rpm/db", database, wal, &mut FileOwners::default())
}

/// Returns the raw headers in the `SQLite` fixture.
fn headers() -> Vec<Vec<u8>> {
    let mut headers = Vec::new();
    let visit = &mut |blob: &[u8]| {
        headers.push(blob.to_vec());
        Some(())
    };
    sqlite::for_each_blob(SQLITE_DATABASE, &[], "Packages", visit).unwrap();
    headers
}

fn build_ndb(headers: &[Vec<u8>]) -> Vec<u8> {
    let le_u32 = |le_u32: usize| u32::try_from(le_u32).unwrap().to_le_bytes();
    let mut database =
        [b"RpmP".as_slice(), &le_u32(0), &le_u32(1), &le_u32(1), &le_u32(99), &[0; 12]].concat();
    let mut blobs = Vec::new();
    for (index, header) in headers.iter().enumerate() {
        let blocks = (16 + header.len() + 12).div_ceil(16);
        let block = (4096 + blobs.len()) / 16;
        database.extend([b"Slot".as_slice(), &le_u32(index + 1), &le_u32(block), &le_u32(blocks)].concat());
        let mut blob =
            [b"BlbS".as_slice(), &le_u32(index + 1), &le_u32(0), &le_u32(header.len()), header].concat();
        blob.resize(blocks * 16, 0);
        blobs.extend(blob);
    }

    while database.len() < 4096 {
        database.extend([b"Slot".as_slice(), &[0; 12]].concat());
    }
    [database, blobs].concat()
}

#[test]
fn all_three_formats_yield_the_same_packages() {
    let scan = parse(SQLITE_DATABASE, &[]);
    assert_eq!(scan.unread, []);
    // The signing key is not counted as a package.
    assert_eq!(scan.packages.len(), 41);
    let mut berkeley = parse(BERKELEY_DATABASE, &[]).packages;
    let mut sqlite = scan.packages.clone();
    berkeley.sort_unstable();
    sqlite.sort_unstable();
    assert_eq!(berkeley, sqlite);
    assert_eq!(parse(&build_ndb(&headers()), &[]), scan);
}

#[test]
fn parses_epoch_release_and_source() {
    let scan = parse(SQLITE_DATABASE, &[]);
    let big_package = scan.packages.iter().find(|package| package.name == "big").unwrap();
    assert_eq!(big_package.version, "32:2.5-1.el9");
    assert_eq!(
        big_package.purl,
        "pkg:rpm/big@2.5-1.el9?arch=x86_64&epoch=32&upstream=large-2.5-1.el9.src.rpm"
    );
    assert_eq!(
        (big_package.source_name.as_deref(), big_package.source_version.as_deref()),
        (Some("large"), Some("2.5-1.el9"))
    );
}

#[test]
fn parses_the_distroless_manifest() {
    let manifest_text = "openssl\t1.1.1k-15.cm2\t1\t1\tx\t(none)\t1\tx86_64\t0\topenssl-1.1.1k-15.cm2.src.rpm\n\
        bind-libs\t9.16.44-1.cm2\t1\t1\tx\t32\t1\tx86_64\t32\tbind-9.16.44-1.cm2.src.rpm\nhello\n";
    let scan = parse_manifest("container-manifest-2", manifest_text);
    let actual: Vec<_> =
        scan.packages.iter().map(|package| (package.version.as_str(), package.purl.as_str())).collect();
    assert_eq!(
        actual,
        [
            (
                "1.1.1k-15.cm2",
                "pkg:rpm/openssl@1.1.1k-15.cm2?arch=x86_64&upstream=openssl-1.1.1k-15.cm2.src.rpm"
            ),
            (
                "32:9.16.44-1.cm2",
                "pkg:rpm/bind-libs@9.16.44-1.cm2?arch=x86_64&epoch=32&upstream=bind-9.16.44-1.cm2.src.rpm"
            ),
        ]
    );
    assert_eq!(scan.unread.len(), 1);
}

#[test]
fn records_the_owner_of_each_file() {
    let mut owners = FileOwners::default();
    parse_database("x", BERKELEY_DATABASE, &[], &mut owners);
    assert_eq!(owners.owner_of(b"usr/lib/big/file299"), Some("big"));
}

#[test]
fn applies_committed_wal_transactions() {
    let has_late_package = |scan: &FileScan| scan.packages.iter().any(|package| package.name == "late");
    assert!(!has_late_package(&parse(SQLITE_DATABASE, &[])));
    let with_wal = parse(SQLITE_DATABASE, SQLITE_WAL);
    assert!(has_late_package(&with_wal) && with_wal.packages.len() == 42);
    // An incomplete transaction is ignored.
    let truncated_wal = &SQLITE_WAL[..SQLITE_WAL.len() - 512];
    assert!(!has_late_package(&parse(SQLITE_DATABASE, truncated_wal)));
    let mut torn_wal = SQLITE_WAL.to_vec();
    *torn_wal.last_mut().unwrap() ^= 1;
    assert!(!has_late_package(&parse(SQLITE_DATABASE, &torn_wal)));
}

#[test]
fn reports_truncated_databases() {
    let ndb = build_ndb(&headers());
    for database in [SQLITE_DATABASE, BERKELEY_DATABASE, &ndb] {
        for part in 1..16 {
            let scan = parse(&database[..database.len() * part / 16], &[]);
            assert_eq!(scan.unread.len(), 1, "{part}/16 of {}", database.len());
        }
    }
}

proptest::proptest! {
    #[test]
    fn corrupt_databases_do_not_panic(format in 0..3_usize, offset: proptest::sample::Index, byte: u8, count in 1..40_usize) {
        let mut database = [SQLITE_DATABASE.to_vec(), BERKELEY_DATABASE.to_vec(), build_ndb(&headers())][format].clone();
        for step in 0..count {
            let offset = (offset.index(database.len()) + step * 37) % database.len();
            database[offset] = byte.wrapping_add(u8::try_from(step).unwrap());
        }
        parse(&database, SQLITE_WAL);
    }
}
