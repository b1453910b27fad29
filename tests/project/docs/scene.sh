# shellcheck shell=bash
# What happens between the commands of a page. The line `<!--scene:NAME-->` calls one of these functions.

exec 2>&1
set +m
unset ELYSIACTL_TRANSPORT XDG_CONFIG_HOME XDG_STATE_HOME
