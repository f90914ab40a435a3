#!/bin/sh
# Prints the URL or the maintainer that packages name, or nothing if the value is unknown.
#
#     sh deploy/origin.sh url           PACKAGE_URL, or the web address of the remote `origin`
#     sh deploy/origin.sh maintainer    PACKAGE_MAINTAINER, git's user, or the last author
set -eu
cd "$(dirname "$0")/.."

# A source archive has no .git, and can lie inside of an unrelated repository.
ask_git() {
    if [ -e .git ]; then
        git "$@" 2>/dev/null || true
    fi
}

# Passes one line that matches a pattern. Manifests then need no escapes for the value.
keep_matching() {
    head -n 1 | grep -Ex "$1" || true
}

# Drops login and query. Over SSH, only the user `git` indicates a host with web pages; the path
# of any other user is a folder.
url_from_git() {
    ask_git config remote.origin.url | sed -E \
        -e 's,^ssh://git@([^:/]+)(:[0-9]+)?/,https://\1/,' \
        -e 's,^git@([^:/]+):([^/]),https://\1/\2,' \
        -e 's,^(https?://)[^/]*@,\1,' \
        -e 's,[?#][^@]*$,,' \
        -e 's,(\.git)?/*$,,'
}

identity_from_git() {
    name=$(ask_git config user.name)
    email=$(ask_git config user.email)
    if [ -n "$name" ] && [ -n "$email" ]; then
        printf '%s <%s>\n' "$name" "$email"
    else
        ask_git log -1 --no-show-signature --format='%aN <%aE>'
    fi
}

# No mail reaches a reserved domain, such as the one that git derives from the name of the host.
maintainer_from_git() {
    identity_from_git | grep -Eiv '[.@](example|invalid|test|local|localdomain|localhost)>$' || true
}

case ${1:-} in
url)
    variable=PACKAGE_URL
    form='https://HOST.DOMAIN/PATH, without login or query'
    pattern='https?://([[:alnum:]-]+\.)+[[:alpha:]][[:alnum:]-]*(:[0-9]+)?(/[[:alnum:]._~%+/-]*)?'
    ;;
maintainer)
    variable=PACKAGE_MAINTAINER
    form='NAME <EMAIL>, without quotes'
    pattern='[^<>"\]+ <[^<>"\ ]+@[^<>"\ ]+>'
    ;;
*)
    echo "cannot use the arguments \`$*\`; write url or maintainer" >&2
    exit 2
    ;;
esac

value=$(printenv "$variable" || true)
if [ -z "$value" ]; then
    "$1_from_git" | keep_matching "$pattern"
elif [ "$(printenv "$variable" | keep_matching "$pattern")" = "$value" ]; then
    echo "$value"
else
    # Without the value, which can contain a password.
    echo "$variable is invalid; write $form" >&2
    exit 2
fi
