/* Requests to a gateway over plain HTTP, which suits only a trusted network. */
#ifndef HTTP_LINK_H
#define HTTP_LINK_H

#include <netdb.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

/* A receipt is fetched POLLS_MAX times, with a pause before each. */
enum { POLLS_MAX = 200, PAUSE_MS = 100, RESPONSE_SECONDS = 30 };

struct gateway {
    const char *host, *port, *device, *token;
    char response[2048]; /* the last response, from its status line on */
};

static void pause_briefly(void) {
    nanosleep(&(struct timespec){.tv_nsec = PAUSE_MS * 1000000L}, NULL);
}

/* Returns a connected socket, or -1. */
static int connect_to(const struct gateway *gateway) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
    struct timeval limit = {.tv_sec = RESPONSE_SECONDS};
    if (getaddrinfo(gateway->host, gateway->port, &hints, &found) != 0) return -1;
    int link = socket(found->ai_family, SOCK_STREAM, 0);
    if (link >= 0 && (setsockopt(link, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) != 0 ||
                      connect(link, found->ai_addr, found->ai_addrlen) != 0)) {
        close(link);
        link = -1;
    }
    freeaddrinfo(found);
    return link;
}

/* Returns the body of the response, whatever its status, or NULL without a response. */
static const char *request(struct gateway *gateway, const char *method, const char *path,
                           const uint8_t *body, size_t bytes) {
    signal(SIGPIPE, SIG_IGN); /* a closed connection is an error of write */
    int link = connect_to(gateway);
    int failed = link < 0 || dprintf(link,
                                     "%s %s HTTP/1.0\r\nHost: %s\r\n"
                                     "Authorization: Bearer %s\r\nContent-Length: %zu\r\n"
                                     "Content-Type: application/vnd.weft.body\r\n\r\n",
                                     method, path, gateway->host, gateway->token, bytes) < 0;
    failed = failed || (bytes > 0 && write(link, body, bytes) != (ssize_t)bytes);
    size_t length = 0, room = sizeof gateway->response - 1;
    for (ssize_t got; !failed && (got = read(link, gateway->response + length, room - length)) > 0;)
        length += (size_t)got;
    if (link >= 0) close(link);
    gateway->response[length] = 0;
    const char *gap = strstr(gateway->response, "\r\n\r\n");
    if (!gap) fprintf(stderr, "no response from the gateway: check that it runs, and its port\n");
    return gap ? gap + 4 : NULL;
}

static inline const char *post_body(struct gateway *gateway, const uint8_t *body, size_t bytes) {
    char path[128];
    snprintf(path, sizeof path, "/up/%s/sealed", gateway->device);
    return request(gateway, "POST", path, body, bytes);
}

/* Fetches the receipt of the message with this number, after a pause. */
static inline const char *fetch_receipt(struct gateway *gateway, unsigned long long number) {
    char path[128];
    snprintf(path, sizeof path, "/receipts/%s/%016llx", gateway->device, number);
    pause_briefly();
    return request(gateway, "GET", path, NULL, 0);
}

#endif
