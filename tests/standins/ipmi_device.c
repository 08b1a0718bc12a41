/* Stands in for the kernel's IPMI driver, by LD_PRELOAD. /dev/ipmi0 becomes a connection to the socket $IPMI_DEVICE
 * of ipmi_device.py. The structures come from the kernel's own header. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <linux/ipmi.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>

struct packet {
    long id;
    unsigned char netfn, command, data[IPMI_MAX_MSG_LENGTH];
};
#define HEADER_BYTES (sizeof(long) + 2)

static int device = -1;

int open64(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    int mode = va_arg(rest, int);
    va_end(rest);
    if (strcmp(path, "/dev/ipmi0") != 0)
        return ((int (*)(const char *, int, ...))dlsym(RTLD_NEXT, "open64"))(path, flags, mode);
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    strncpy(address.sun_path, getenv("IPMI_DEVICE"), sizeof address.sun_path - 1);
    device = socket(AF_UNIX, SOCK_SEQPACKET, 0);
    return connect(device, (struct sockaddr *)&address, sizeof address) == 0 ? device : -1;
}

static int send_command(const struct ipmi_req *request) {
    const struct ipmi_system_interface_addr *address = (void *)request->addr;
    if (request->addr_len < sizeof *address || address->addr_type != IPMI_SYSTEM_INTERFACE_ADDR_TYPE ||
        address->channel != IPMI_BMC_CHANNEL)
        return errno = EINVAL, -1;
    struct packet packet = {request->msgid, request->msg.netfn, request->msg.cmd, {0}};
    memcpy(packet.data, request->msg.data, request->msg.data_len);
    return send(device, &packet, HEADER_BYTES + request->msg.data_len, 0) < 0 ? -1 : 0;
}

static int receive_response(struct ipmi_recv *response) {
    struct packet packet;
    ssize_t length = recv(device, &packet, sizeof packet, MSG_DONTWAIT) - (ssize_t)HEADER_BYTES;
    if (length < 0) return errno = EAGAIN, -1;
    if (length > response->msg.data_len) return errno = EMSGSIZE, -1;
    response->recv_type = IPMI_RESPONSE_RECV_TYPE;
    response->msgid = packet.id;
    response->msg = (struct ipmi_msg){packet.netfn | 1, packet.command, length, response->msg.data};
    memcpy(response->msg.data, packet.data, length);
    return 0;
}

int ioctl(int fd, unsigned long request, ...) {
    va_list rest;
    va_start(rest, request);
    void *argument = va_arg(rest, void *);
    va_end(rest);
    if (fd != device) return ((int (*)(int, unsigned long, ...))dlsym(RTLD_NEXT, "ioctl"))(fd, request, argument);
    if (request == IPMICTL_SEND_COMMAND) return send_command(argument);
    if (request == IPMICTL_RECEIVE_MSG_TRUNC) return receive_response(argument);
    return errno = ENOTTY, -1;
}
