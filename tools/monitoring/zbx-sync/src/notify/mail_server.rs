//! Finds the server that takes the mail.

use cli::{Context, Error, Result};
use hickory_resolver::Resolver;
use hickory_resolver::proto::rr::RData;
use platform::Mail;
use values::Address;

const SMTP_PORT: u16 = 25;

/// Returns the document's server, or else the preferred mail exchanger of the recipients' domain.
pub(super) fn find(mail: &Mail) -> Result<Address> {
    if let Some(server) = &mail.server {
        return server.parse::<Address>().invalid("reading monitoring.notify.mail.server");
    }

    let context = format!("looking up the mail exchanger of {}", mail.domain());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context(&context)?;
    let lookup = runtime.block_on(async {
        let resolver = Resolver::builder_tokio()?.build()?;
        resolver.mx_lookup(format!("{}.", mail.domain())).await
    });

    let mut exchangers = Vec::new();
    match lookup {
        Ok(lookup) => {
            for record in lookup.answers() {
                // The root as the exchanger means that the domain takes no mail (RFC 7505).
                if let RData::MX(entry) = &record.data
                    && !entry.exchange.is_root()
                {
                    exchangers.push((entry.preference, entry.exchange.to_ascii().to_lowercase()));
                }
            }
        }
        Err(error) if error.is_no_records_found() => {}
        Err(error) => return Err(error).unavailable(context),
    }

    match exchangers.into_iter().min() {
        Some((_, name)) => Ok(Address { host: name.trim_end_matches('.').to_owned(), port: SMTP_PORT }),
        None => Err(Error::invalid(context, "it has none")
            .hint("correct the address, or add `server: HOST:PORT` to monitoring.notify.mail")),
    }
}
