/* Name services of the static program of ./package.
 *
 * A static glibc loads the modules that /etc/nsswitch.conf names, and crashes in some, such as
 * myhostname. These sources are built in, and need no module. */

#include <nss.h>

__attribute__((constructor)) static void select_sources(void) {
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("services", "files");
}
