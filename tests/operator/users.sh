# users.sh     who may do what in a store, by resources.
#
# To be sourced after disaster_recovery.sh.

# key_of SECRET ENTRY
key_of() { k get secret "$1" -o "jsonpath={.data.${2/./\\.}}" | base64 -d; }
# take_keys_of SECRET: its certificate is the one that `ctl` shows from now on.
take_keys_of() {
  local key
  for key in ca.crt tls.crt tls.key; do key_of "$1" "$key" > "$KEYS/$key" && [ -s "$KEYS/$key" ] || return 1; done
}
users_of() { take_keys_of doors-operator-tls && ctl 0 user list | sort | paste -sd ' '; }
password_is_another() { local now; now=$(key_of doors-user-app password) && [ -n "$now" ] && [ "$now" != "$1" ] && ctl 0 --user "app:$now" get /app/a; }

# The objects come before the store asks who its clients are, the role after its user. The user does what its role permits and nothing
# else, by its certificate and by its password. A Secret that is deleted comes back with another password. With the objects the user and
# the role go, and a cluster that is deleted keeps none of them.
users_and_roles() {
  local CLUSTER=doors KEYS password
  k apply -f "$here/objects/user.yaml" && own replicas=1 && within 60 is AuthDisabled reason_of_user app && gone secret doors-user-app &&
    change '{"auth":{"enabled":true}}' && k wait --for=condition=Ready quorateuser/app --timeout=60s &&
    within 60 is 'app root' users_of && within 60 refused 'permission denied' plain_client || { shown quorateuser app; return 1; }
  a_role_is_missed || { shown quorateuser guest; return 1; }
  take_keys_of doors-user-app && ctl 0 put /app/a b && refused 'permission denied' ctl 0 put /other/a b && refused 'permission denied' ctl 0 get /other/a || return 1
  password=$(key_of doors-user-app password) && take_keys && ctl 0 --user "app:$password" get /app/a && k delete secret doors-user-app &&
    within 60 password_is_another "$password" || { shown quorateuser app; return 1; }
  k delete quorateuser/app --timeout=60s && is root users_of && k apply -f "$here/objects/user.yaml" && k wait --for=condition=Ready quorateuser/app --timeout=60s &&
    change '{"auth":{"enabled":false}}' && take_keys && within 60 ctl 0 put /other/a b && k get secret doors-user-app && drop && k delete quorateuser/app quoraterole/app --timeout=60s
}
reason_of_user() { k get quorateuser "$1" -o 'jsonpath={.status.conditions[0].reason}'; }
# A user whose role is not there has its password already, which is not set again at each look for the role.
a_role_is_missed() {
  k apply -f - <<<'{"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateUser", "metadata": {"name": "guest"}, "spec": {"clusterRef": {"name": "doors"}, "roles": ["absent"]}}' &&
    within 30 is NoRole reason_of_user guest && [ -n "$(key_of doors-user-guest stored)" ] && k delete quorateuser/guest --timeout=60s
}
plain_client() { take_keys && ctl 0 put a b; }
