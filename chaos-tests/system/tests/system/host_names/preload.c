// Preloaded into the binary. It ends a process that asks glibc for a host, as a foreign module of NSS may.
// With NO_IPV6 in the environment, it also refuses sockets of IPv6, as a kernel with `ipv6.disable=1` does.
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int getaddrinfo(const char *host, const char *service, const void *hints, void *found) {
    fprintf(stderr, "getaddrinfo was called for %s\n", host);
    abort();
}

int socket(int family, int kind, int protocol) {
    if (family == AF_INET6 && getenv("NO_IPV6")) {
        errno = EAFNOSUPPORT;
        return -1;
    }
    return syscall(SYS_socket, family, kind, protocol);
}
