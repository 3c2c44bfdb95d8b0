/* Linked into the static Linux executable (decision 0005).
 *
 * A static glibc would load the modules that /etc/nsswitch.conf names, and those of another glibc version can crash it.
 * This limits lookups to the built-in ones: files and DNS. */
#include <nss.h>

#if !__GLIBC_PREREQ(2, 34)
#error "A portable executable needs glibc 2.34 or later to build, for example Debian 12 or Ubuntu 22.04."
#endif

__attribute__((constructor)) static void use_built_in_lookups(void) {
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("services", "files");
}
