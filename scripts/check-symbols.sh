#!/usr/bin/env bash
# check-symbols.sh PROGRAM...     fails if a program needs newer libraries than RHEL 9, the oldest supported system, has.
set -euo pipefail
needed=$(readelf --version-info --wide "$@" | grep -oP 'Name: \K\S+' | sort -uV)
status=0
for newest in GLIBC_2.34 GLIBCXX_3.4.29 CXXABI_1.3.13 GCC_11.0; do
  found=$(printf '%s\n' "$needed" $newest | grep "^${newest%_*}_" | sort -V | tail -n 1)
  [ "$found" = $newest ] || { echo "check-symbols.sh: a program needs $found, and RHEL 9 has $newest: build on Debian 12" >&2; status=1; }
done
exit $status
