//! Reads CSV, TSV and Parquet files as JSON lines.
