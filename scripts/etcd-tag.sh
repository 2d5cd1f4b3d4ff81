#!/usr/bin/env bash
# etcd-tag.sh     prints the tag of the drop-in image, such as 3.7.3-quorate.0.3.0.
#
# kubeadm reads the tag as etcd's version. This form sorts above etcd's own 3.7.3-0, and rises with Quorate's version.
set -euo pipefail
cd "$(dirname "$0")/.."
etcd=$(sed -n 's/^pub const ETCD_VERSION: &str = "\(.*\)";$/\1/p' server/src/config/help.rs)
quorate=$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"$/\1/p' Cargo.toml)
echo "${etcd:?}-quorate.${quorate:?}"
