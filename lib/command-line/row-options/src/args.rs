//! The options that describe an input.

use std::num::NonZeroUsize;
use std::sync::Arc;

use clap::ValueEnum;
use cli::{Error, Input};
use process::StopSignal;
use tabular::{CsvOptions, DateOrder, DecimalMark, DeclaredType, Encoding, Format, Options, RowReader};

use crate::Rows;

/// The options that say how to read an input where its content does not.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
#[command(next_help_heading = "CSV, Parquet and Avro input", about = None, long_about = None)]
pub struct RowInputArgs {
    /// Format of the input [default: detected]
    #[arg(long, value_name = "FORMAT")]
    in_format: Option<FormatArg>,
    /// CSV: the character between fields, or tab [default: detected]
    #[arg(long, value_name = "CHAR", value_parser = parse_separator)]
    separator: Option<u8>,
    /// CSV: the character around fields, or none [default: detected]
    #[arg(long, value_name = "CHAR", value_parser = parse_quote)]
    quote: Option<u8>,
    /// CSV: encoding, such as windows-1250 [default: UTF-8, or that of a byte order mark]
    #[arg(long, value_name = "NAME", value_parser = parse_encoding)]
    encoding: Option<&'static Encoding>,
    /// CSV: the line with the names of the columns [default: the first after any titles]
    #[arg(long, value_name = "N")]
    header_line: Option<NonZeroUsize>,
    /// CSV: the names of the columns, for a file without a header
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    column_names: Vec<String>,
    /// CSV: a column's type: string, number, bool, date or json; `*` names all others; repeatable
    #[arg(long, value_name = "NAME=TYPE", value_parser = parse_column_type)]
    column_type: Vec<(String, DeclaredType)>,
    /// CSV: how to read 1,234 and 1.234
    #[arg(long, value_name = "MARK")]
    decimal_mark: Option<DecimalMarkArg>,
    /// CSV: how to read 03/04/2026
    #[arg(long, value_name = "ORDER")]
    date_order: Option<DateOrderArg>,
    /// CSV: accept rows with too few fields; the missing ones are null
    #[arg(long)]
    null_padding: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum FormatArg {
    #[value(alias = "ndjson", alias = "jsonl")]
    Json,
    Csv,
    Tsv,
    Parquet,
    Avro,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum DecimalMarkArg {
    #[value(alias = ".")]
    Point,
    #[value(alias = ",")]
    Comma,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum DateOrderArg {
    Dmy,
    Mdy,
}

impl RowInputArgs {
    /// Returns whether any of the options is given, for commands whose input may be a topic instead.
    pub fn is_given(&self) -> bool {
        *self != Self::default()
    }

    /// Opens the input as JSON lines, whose reads `stop` interrupts. Nothing is read yet.
    ///
    /// # Errors
    /// Fails if the file cannot be opened, or if the options contradict each other.
    pub fn open(&self, input: &Input, stop: &Arc<StopSignal>) -> cli::Result<Rows> {
        let options = self.options(input)?;
        Rows::open(input, stop, |source| RowReader::new(source, options))
    }

    /// Like [`RowInputArgs::open`], for lines that may be any text: they are converted only if an option asks
    /// for it.
    ///
    /// # Errors
    /// As [`RowInputArgs::open`].
    pub fn open_text(&self, input: &Input, stop: &Arc<StopSignal>) -> cli::Result<Rows> {
        if self.is_given() { self.open(input, stop) } else { Rows::open(input, stop, RowReader::text) }
    }

    fn options(&self, input: &Input) -> cli::Result<Options> {
        let format = self.in_format.map(|format| match format {
            FormatArg::Json => Format::Json,
            FormatArg::Csv => Format::Csv,
            FormatArg::Tsv => Format::Tsv,
            FormatArg::Parquet => Format::Parquet,
            FormatArg::Avro => Format::Avro,
        });

        let has_csv_option = Self { in_format: None, ..self.clone() }.is_given();
        if has_csv_option && let Some(format @ (Format::Json | Format::Parquet | Format::Avro)) = format {
            return Err(Error::invalid(
                "reading arguments",
                format!("the options for CSV do not apply to {format}"),
            ));
        }
        if self.quote.is_some() && self.quote == self.separator {
            return Err(Error::invalid("reading arguments", "--quote and --separator must differ"));
        }

        let named_format = match input {
            Input::File(path) => Format::from_file_name(path),
            Input::Stdin => None,
        };
        let csv = CsvOptions {
            separator: self.separator,
            quote: self.quote,
            hides_values: false,
            encoding: self.encoding,
            header_line: self.header_line.map(NonZeroUsize::get),
            column_names: self.column_names.clone(),
            column_types: self.column_type.clone(),
            target_types: Vec::new(),
            decimal_mark: self.decimal_mark.map(|mark| match mark {
                DecimalMarkArg::Point => DecimalMark::Point,
                DecimalMarkArg::Comma => DecimalMark::Comma,
            }),
            date_order: self.date_order.map(|order| match order {
                DateOrderArg::Dmy => DateOrder::DayFirst,
                DateOrderArg::Mdy => DateOrder::MonthFirst,
            }),
            pads_short_rows: self.null_padding,
        };
        Ok(Options { format, promised_format: named_format.or(has_csv_option.then_some(Format::Csv)), csv })
    }
}

fn parse_separator(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        b"comma" => Ok(b','),
        b"semicolon" => Ok(b';'),
        b"pipe" => Ok(b'|'),
        b"space" => Ok(b' '),
        [byte] if !matches!(byte, b'"' | b'\n' | b'\r') => Ok(*byte),
        _ => Err("expected one ASCII character, or tab".to_owned()),
    }
}

fn parse_quote(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"none" => Ok(CsvOptions::NO_QUOTE),
        [byte @ (b'"' | b'\'' | b'`' | b'~')] => Ok(*byte),
        _ => Err("expected none, or one of \" ' ` ~".to_owned()),
    }
}

fn parse_encoding(text: &str) -> Result<&'static Encoding, String> {
    Encoding::for_label_no_replacement(text.replace("cp932", "shift_jis").as_bytes())
        .ok_or_else(|| "expected a name such as utf-8, windows-1250, iso-8859-2, shift_jis or gbk".to_owned())
}

fn parse_column_type(text: &str) -> Result<(String, DeclaredType), String> {
    let (name, column_type) = text.rsplit_once('=').ok_or("expected NAME=TYPE, such as zip=string")?;
    Ok((name.to_owned(), column_type.parse()?))
}
