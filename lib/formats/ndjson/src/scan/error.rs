//! The errors of the scanner.

/// The error for a line that is not a valid JSON object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("column {column}: {kind}")]
pub struct ScanError {
    /// The byte position in the line, starting at 1.
    pub column: usize,
    /// The syntax problem that the scanner found at `column`.
    pub kind: ScanErrorKind,
}

/// The syntax problem that makes a line invalid as a JSON object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScanErrorKind {
    /// The line is not valid UTF-8.
    #[error("not UTF-8")]
    NotUtf8,
    /// The top-level value is not an object.
    #[error("not an object")]
    NotAnObject,
    /// The line ends too early.
    #[error("the line is cut off")]
    UnexpectedEnd,
    /// Text follows the object.
    #[error("extra text after the object")]
    TrailingText,
    /// A quoted key was expected.
    #[error("expected a name in quotes")]
    ExpectedKey,
    /// A colon was expected after a key.
    #[error("expected a colon")]
    ExpectedColon,
    /// A comma or the end of the object was expected.
    #[error("expected a comma or the end of the object")]
    ExpectedCommaInObject,
    /// A comma or the end of the array was expected.
    #[error("expected a comma or the end of the list")]
    ExpectedCommaInArray,
    /// A JSON value was expected.
    #[error("not a JSON value")]
    ExpectedValue,
    /// A digit was expected in a number.
    #[error("expected a digit")]
    ExpectedDigit,
    /// A number exceeds the range of `f64`.
    #[error("a number out of range")]
    NumberOutOfRange,
    /// A string contains an unescaped control character.
    #[error("a control character in a string")]
    ControlCharacter,
    /// A string contains an invalid escape sequence.
    #[error("invalid escape")]
    InvalidEscape,
    /// A string contains an unpaired UTF-16 surrogate.
    #[error("half a surrogate pair")]
    LoneSurrogate,
    /// Values are nested more than 127 levels deep.
    #[error("nested more than 127 levels deep")]
    TooDeep,
}
