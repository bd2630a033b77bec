# Evaluation backup store: rclone serves a folder as S3. The argument is the bucket's name.
set -eu
mkdir -p "/data/buckets/$1"
# A killed server leaves partial uploads, whose folders would appear in listings.
find /data/buckets -mindepth 2 \( -name '.rclone_temp_put_*' -type f -o -type d -empty \) -delete
# rclone reads this variable as a list, so the comma needs quotes.
RCLONE_AUTH_KEY="\"$(cat /etc/trial/access-key),$(cat /etc/trial/secret-key)\""
export RCLONE_AUTH_KEY
exec rclone serve s3 --config /dev/null --cache-dir /tmp --dir-cache-time 100ms --addr :9000 /data/buckets
