//! Tests the verification of bolt database files against a real etcd snapshot.
use super::*;
use proptest::prelude::*;

/// A snapshot from etcd 3.4 after 30 puts and one delete. `etcdctl snapshot status` reports 35 keys and
/// revision 32.
const SNAPSHOT: &[u8] = include_bytes!("../../../../../tests/fixtures/examples/etcd.db");

fn database() -> Vec<u8> {
    SNAPSHOT[..SNAPSHOT.len() - 32].to_vec()
}

fn check_all(file: &[u8]) -> Result<DatabaseSummary, CheckError> {
    check(file, file.len() as u64)
}

#[test]
fn summary_matches_etcdctl() {
    let summary = check_all(&database()).unwrap();
    assert_eq!((summary.page_bytes, summary.pages, summary.revision, summary.keys), (4096, 9, Some(32), 35));
}

#[test]
fn one_meta_page_is_enough() {
    for offset in [16, 4096 + 16] {
        let mut file = database();
        file[offset] ^= 1;
        assert_eq!(check_all(&file).unwrap().keys, 35);
    }
    let mut file = database();
    file[16] ^= 1;
    file[4096 + 60] ^= 1;
    assert!(matches!(check_all(&file), Err(CheckError::Meta("another magic number"))));
}

#[test]
fn rejects_truncated_and_foreign_files() {
    let file = database();
    assert!(matches!(check_all(&file[..8192]), Err(CheckError::Length { bytes: 8192, pages: 9, .. })));
    assert!(matches!(check_all(&[]), Err(CheckError::Meta("too short"))));
    assert!(matches!(check_all(&[7; 8192]), Err(CheckError::Meta(_))));
}

#[test]
fn rejects_a_page_with_the_wrong_number() {
    let mut file = database();
    // Corrupt the page number in the root page's header.
    let root = parse_meta(&file[16..]).unwrap().root_page;
    file[usize::try_from(root * 4096).unwrap()] ^= 1;
    let error = check_all(&file).unwrap_err();
    assert_eq!(error.to_string(), format!("page {root}: it has the number of another page"));
}

proptest! {
    #[test]
    fn corrupt_files_do_not_panic(edits in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..20)) {
        let mut file = database();
        for (index, byte) in edits {
            let offset = index.index(file.len());
            file[offset] = byte;
        }
        let _ = check_all(&file);
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes: Vec<u8>, pages in 0u64..40) {
        let _ = check(bytes.as_slice(), pages * 4096);
        let _ = parse_meta(&[bytes.as_slice(), &[0; 72]].concat());
    }
}
