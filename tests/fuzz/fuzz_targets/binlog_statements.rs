//! Checks that any statement of a binlog can be classified, and that one for another table keeps the columns.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    let columns = ["a", "b", "c"];
    database::columns_after_statement(&columns, text);
    database::columns_after_statement(&columns, &format!("ALTER TABLE t {text}"));
    if let Some(names) =
        database::columns_after_statement(&columns, &format!("ALTER TABLE `other`.`u` {text}"))
    {
        assert_eq!(names, columns);
    }
});
