//! In-band access through the kernel's IPMI device. The structures are those of `<linux/ipmi.h>`.

#![expect(unsafe_code, reason = "the device has only an ioctl interface")]

use std::ffi::{c_int, c_long, c_short, c_uint};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, AsRawFd};
use std::time::{Duration, Instant};

use fault::FaultKind;
use nix::libc;
use nix::poll::{PollFd, PollFlags, poll};

use crate::bmc::Destination;
use crate::{Error, Result, SessionOptions};

const SYSTEM_INTERFACE_ADDRESS: c_int = 0x0c;
const IPMB_ADDRESS: c_int = 0x01;
const BMC_CHANNEL: c_short = 0x0f;
const RESPONSE_TYPE: c_int = 1;
const MAX_MESSAGE_BYTES: u16 = 272;
const MAX_ADDRESS_BYTES: usize = 40;
/// The driver itself retries, and reports a timeout after about five seconds.
const MIN_RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);
const STOP_POLL_INTERVAL_MS: u8 = 100;

const SEND_COMMAND: libc::Ioctl = libc::_IOR::<Request>(b'i' as u32, 13);
const RECEIVE_TRUNCATED: libc::Ioctl = libc::_IOWR::<Received>(b'i' as u32, 11);

/// `ipmi_system_interface_addr` (LUN, padding) or `ipmi_ipmb_addr` (address, LUN).
#[repr(C)]
struct Address {
    kind: c_int,
    channel: c_short,
    details: [u8; 2],
}

/// `ipmi_msg`.
#[repr(C)]
struct Message {
    netfn: u8,
    command: u8,
    length: u16,
    data: *mut u8,
}

/// `ipmi_req`.
#[repr(C)]
struct Request {
    address: *const Address,
    address_length: c_uint,
    id: c_long,
    message: Message,
}

/// `ipmi_recv`.
#[repr(C)]
struct Received {
    kind: c_int,
    address: *mut u8,
    address_length: c_uint,
    id: c_long,
    message: Message,
}

/// Whether an address is the path of a device, which needs no login.
pub fn is_local(address: &str) -> bool {
    address.starts_with('/')
}

pub(crate) struct LocalDevice<'a> {
    options: &'a SessionOptions,
    file: File,
    pub(crate) request_count: u64,
}

impl<'a> LocalDevice<'a> {
    pub(crate) fn open(path: &str, options: &'a SessionOptions) -> Result<Self> {
        let file = File::options().read(true).write(true).open(path).map_err(|error| {
            let hint = match error.kind() {
                ErrorKind::PermissionDenied => "run as root, or give the user access to the device",
                _ => "load the drivers with `modprobe -a ipmi_si ipmi_devintf`",
            };
            Error::new("local", FaultKind::Invalid, format!("{path}: {error}")).with_hint(hint).into_fatal()
        })?;
        Ok(Self { options, file, request_count: 0 })
    }

    /// Sends a command, and returns the completion code and the data of its response.
    pub(crate) fn exchange(
        &mut self,
        destination: Destination,
        netfn: u8,
        command: u8,
        data: &[u8],
    ) -> Result<(u8, Vec<u8>)> {
        let device_error = |error| {
            Error::new("local", FaultKind::Invalid, format!("not a working IPMI device: {error}"))
                .into_fatal()
        };
        let unavailable =
            |code, message: &str| Err(Error::new(code, FaultKind::Unavailable, message).into_fatal());
        self.request_count += 1;

        let id = c_long::try_from(self.request_count).unwrap_or_default();
        self.send(id, destination, netfn, command, data).map_err(device_error)?;
        let timeout_at = Instant::now() + self.options.response_timeout.max(MIN_RESPONSE_TIMEOUT);

        loop {
            if self.options.stop.is_requested() {
                return unavailable("interrupted", "interrupted");
            }
            if Instant::now() >= self.options.deadline {
                return unavailable("deadline", "no answer before --timeout");
            }
            if Instant::now() >= timeout_at {
                return unavailable("timeout", "the driver does not answer");
            }

            if poll(&mut [PollFd::new(self.file.as_fd(), PollFlags::POLLIN)], STOP_POLL_INTERVAL_MS) != Ok(1)
            {
                continue;
            }

            match self.receive(id) {
                Ok(Some(response)) => {
                    let (code, data) =
                        response.split_first().ok_or_else(|| Error::protocol("its answer is empty"))?;
                    return Ok((*code, data.to_vec()));
                }
                Err(error) if !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                    return Err(device_error(error));
                }
                _ => {}
            }
        }
    }

    fn send(
        &self,
        id: c_long,
        destination: Destination,
        netfn: u8,
        command: u8,
        data: &[u8],
    ) -> io::Result<()> {
        let Destination { address, lun, channel } = destination;
        let address = if destination.is_bridged() {
            Address { kind: IPMB_ADDRESS, channel: channel.into(), details: [address, lun] }
        } else {
            Address { kind: SYSTEM_INTERFACE_ADDRESS, channel: BMC_CHANNEL, details: [lun, 0] }
        };

        let length = u16::try_from(data.len()).map_err(io::Error::other)?;
        let request = Request {
            address: &raw const address,
            address_length: c_uint::try_from(size_of::<Address>()).map_err(io::Error::other)?,
            id,
            message: Message { netfn, command, length, data: data.as_ptr().cast_mut() },
        };

        // SAFETY: the request points to `address` and `data`, which outlive the call. The driver only reads them.
        let status = unsafe { libc::ioctl(self.file.as_raw_fd(), SEND_COMMAND, &raw const request) };
        if status < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
    }

    /// Takes the next message from the driver. Returns `None` unless it is the response to the request `id`.
    fn receive(&self, id: c_long) -> io::Result<Option<Vec<u8>>> {
        let mut address = [0; MAX_ADDRESS_BYTES];
        let mut data = vec![0; MAX_MESSAGE_BYTES.into()];
        let mut received = Received {
            kind: 0,
            address: address.as_mut_ptr(),
            address_length: c_uint::try_from(address.len()).map_err(io::Error::other)?,
            id: 0,
            message: Message { netfn: 0, command: 0, length: MAX_MESSAGE_BYTES, data: data.as_mut_ptr() },
        };

        // SAFETY: the driver writes at most the stated lengths to the two buffers, which outlive the call.
        if unsafe { libc::ioctl(self.file.as_raw_fd(), RECEIVE_TRUNCATED, &raw mut received) } < 0 {
            return Err(io::Error::last_os_error());
        }

        data.truncate(received.message.length.into());
        if received.kind != RESPONSE_TYPE || received.id != id {
            return Ok(None);
        }
        Ok(Some(data))
    }
}
