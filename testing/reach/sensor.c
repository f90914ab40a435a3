// A sensor with Mbed TLS that verifies its server: sensor AUTHORITY HOST PORT PATH TOKEN.
// Prints the version of the library and the status line of the answer.

#include <mbedtls/ctr_drbg.h>
#include <mbedtls/entropy.h>
#include <mbedtls/net_sockets.h>
#include <mbedtls/ssl.h>
#include <mbedtls/version.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int require(int result, const char *step) {
    if (result < 0) {
        fprintf(stderr, "%s failed with -0x%04x\n", step, (unsigned)-result);
        exit(1);
    }
    return result;
}

int main(int count, char **words) {
    if (count != 6) return 2;
    mbedtls_entropy_context entropy;
    mbedtls_ctr_drbg_context random;
    mbedtls_x509_crt authority;
    mbedtls_ssl_config config;
    mbedtls_ssl_context tls;
    mbedtls_net_context socket;
    mbedtls_entropy_init(&entropy);
    mbedtls_ctr_drbg_init(&random);
    mbedtls_x509_crt_init(&authority);
    mbedtls_ssl_config_init(&config);
    mbedtls_ssl_init(&tls);
    mbedtls_net_init(&socket);

    require(mbedtls_ctr_drbg_seed(&random, mbedtls_entropy_func, &entropy, NULL, 0), "the seed");
    require(mbedtls_x509_crt_parse_file(&authority, words[1]), "reading the authority");
    require(mbedtls_ssl_config_defaults(&config, MBEDTLS_SSL_IS_CLIENT,
                                        MBEDTLS_SSL_TRANSPORT_STREAM, MBEDTLS_SSL_PRESET_DEFAULT),
            "the settings");
    mbedtls_ssl_conf_authmode(&config, MBEDTLS_SSL_VERIFY_REQUIRED);
    mbedtls_ssl_conf_ca_chain(&config, &authority, NULL);
    mbedtls_ssl_conf_rng(&config, mbedtls_ctr_drbg_random, &random);
    require(mbedtls_ssl_setup(&tls, &config), "the setup");
    require(mbedtls_ssl_set_hostname(&tls, words[2]), "the host name");
    require(mbedtls_net_connect(&socket, words[2], words[3], MBEDTLS_NET_PROTO_TCP), "connecting");
    mbedtls_ssl_set_bio(&tls, &socket, mbedtls_net_send, mbedtls_net_recv, NULL);
    require(mbedtls_ssl_handshake(&tls), "the handshake");

    char text[512];
    snprintf(text, sizeof text,
             "POST %s HTTP/1.1\r\nHost: site\r\nAuthorization: Bearer %s\r\n"
             "Content-Length: 1\r\n\r\n4",
             words[4], words[5]);
    require(mbedtls_ssl_write(&tls, (unsigned char *)text, strlen(text)), "the request");
    int length = require(mbedtls_ssl_read(&tls, (unsigned char *)text, sizeof text - 1), "reading");
    text[length] = '\0';
    printf("%s %.*s\n", MBEDTLS_VERSION_STRING, (int)strcspn(text, "\r"), text);
    return 0;
}
