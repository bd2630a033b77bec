# Evaluation Redis. Messages are only notifications, so nothing is persisted. The password comes from the broker URL.
set -eu
address="$(cat /etc/trial/url)"
case "$address" in *://*:*@*) ;; *) echo "the broker URL must have a password: redis://:letters@trial-redis:6379/0" >&2 && exit 64 ;; esac
address="${address#*://*:}"
umask 077
printf 'requirepass "%s"\n' "${address%%@*}" >/tmp/redis.conf
exec redis-server /tmp/redis.conf --save "" --appendonly no --dir /tmp --bind "*"
