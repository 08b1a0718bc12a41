//! Converts raw sensor readings to values.
//!
//! See chapters 36.3 and 43.1 of the IPMI 2.0 specification.

/// The factors of the conversion formula `L[(M x + B 10^b) 10^r]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Conversion {
    /// The analog data format: 0 is unsigned, 1 is one's complement, 2 is two's complement.
    data_format: u8,
    /// The code of the linearization function L.
    linearization: u8,
    m: i16,
    b: i16,
    b_exponent: i8,
    result_exponent: i8,
}

impl Conversion {
    /// Decodes the six factor bytes that follow the linearization code in a sensor record.
    pub(crate) fn new(data_format: u8, linearization: u8, bytes: [u8; 6]) -> Self {
        let [m, m_high, b, b_high, _, exponents] = bytes;
        // M and B are signed 10-bit numbers, and the exponents are signed 4-bit numbers.
        let signed10 = |low: u8, high: u8| i16::from_be_bytes([high & 0xc0 | low >> 2, low << 6]) >> 6;
        let signed4 = |bits: u8| (bits << 4).cast_signed() >> 4;

        Self {
            data_format,
            linearization: linearization & 0x7f,
            m: signed10(m, m_high),
            b: signed10(b, b_high),
            b_exponent: signed4(exponents),
            result_exponent: signed4(exponents >> 4),
        }
    }

    /// Returns whether the sensor is non-linear, so that the factors must be requested for each reading.
    pub(crate) fn is_non_linear(self) -> bool {
        self.linearization >= 0x70
    }

    /// Returns a linear conversion with the factors that were requested for one reading.
    pub(crate) fn with_factors(self, bytes: [u8; 6]) -> Self {
        Self::new(self.data_format, 0, bytes)
    }

    /// Converts a raw reading, or returns `None` if the result is not a finite number.
    pub(crate) fn convert(self, raw: u8) -> Option<f64> {
        let x = match self.data_format {
            // In one's complement, 0xff is negative zero.
            1 if raw & 0x80 != 0 => -f64::from(!raw),
            0 | 1 => f64::from(raw),
            2 => f64::from(raw.cast_signed()),
            _ => return None,
        };

        let m = f64::from(self.m);
        let b = f64::from(self.b);

        // Calculate with integers as long as possible, so that 12.06 comes out as exactly 12.06.
        let (linear_term, exponent) = match self.b_exponent {
            0.. => (m * x + scaled(b, self.b_exponent), self.result_exponent),
            _ => (scaled(m * x, -self.b_exponent) + b, self.result_exponent + self.b_exponent),
        };
        let y = scaled(linear_term, exponent);
        let linearized_value = match self.linearization {
            0 => y,
            1 => y.ln(),
            2 => y.log10(),
            3 => y.log2(),
            4 => y.exp(),
            5 => 10_f64.powf(y),
            6 => y.exp2(),
            7 => 1.0 / y,
            8 => y.powi(2),
            9 => y.powi(3),
            10 => y.sqrt(),
            11 => y.cbrt(),
            _ => return None,
        };
        if linearized_value.is_finite() { Some(linearized_value) } else { None }
    }
}

/// Multiplies `value` by a power of ten, rounding only once.
fn scaled(value: f64, exponent: i8) -> f64 {
    let power = 10_f64.powi(i32::from(exponent).abs());
    if exponent < 0 { value / power } else { value * power }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conversion(
        data_format: u8,
        linearization: u8,
        m: i16,
        b: i16,
        b_exponent: u8,
        exponent: u8,
    ) -> Conversion {
        let low = |value: i16| value.to_le_bytes()[0];
        let high = |value: i16| value.to_le_bytes()[1] << 6;
        Conversion::new(
            data_format,
            linearization,
            [low(m), high(m), low(b), high(b), 0, exponent << 4 | b_exponent],
        )
    }

    #[test]
    fn conversion_adds_no_rounding_error() {
        // First 6 x / 100, as for a 12 V supply; then x + 50, with a negative B exponent.
        assert_eq!(conversion(0, 0, 6, 0, 0, 0x0e).convert(201), Some(12.06));
        assert_eq!(conversion(0, 0, 1, 500, 0x0f, 0).convert(23), Some(73.0));
        assert_eq!(conversion(0, 0, -512, 511, 0, 0).convert(1), Some(-1.0));
    }

    #[test]
    fn decodes_signed_readings() {
        assert_eq!(conversion(2, 0, 1, 0, 0, 0).convert(0xfb), Some(-5.0));
        assert_eq!(conversion(1, 0, 1, 0, 0, 0).convert(0xfa), Some(-5.0));
        assert_eq!(conversion(3, 0, 1, 0, 0, 0).convert(5), None, "format 3 has no analog reading");
    }

    #[test]
    fn infinite_result_is_none() {
        assert_eq!(conversion(0, 7, 1, 0, 0, 0).convert(0), None);
        assert_eq!(conversion(0, 11, 1, 0, 0, 0).convert(27), Some(3.0));
        assert_eq!(conversion(0, 10, 1, 0, 0, 0).convert(16), Some(4.0));
    }
}
