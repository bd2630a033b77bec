# Copies this image's pg_dump and pg_restore into the folder $1, for a container of another image.
# They get their own libraries and loader, because that image may have an older C library or a different one.
set -eu
to="$1"
mkdir -p "$to/bin" "$to/lib" "$to/libexec"
for name in pg_dump pg_restore; do
  # On Debian, the PATH may have only a script that selects a version.
  for program in `command -v $name || :` `ls -rv /usr/lib/postgresql/*/bin/$name 2>/dev/null || :` ""; do
    if needed=`ldd "$program" 2>/dev/null`; then break; fi
  done
  [ -n "$program" ] || { echo "This image has no $name, or no ldd. Set backup.postgresImage to one such as postgres:17." >&2; exit 1; }
  cp -fL "$program" "$to/libexec/$name"
  for word in $needed; do
    case "$word" in /*) cp -fL "$word" "$to/lib/" ;; esac
    case "$word" in /*/ld-*) loader="${word##*/}" ;; esac
  done
  printf '#!/bin/sh\nexec "%s" --library-path "%s" "%s" "$@"\n' "$to/lib/$loader" "$to/lib" "$to/libexec/$name" >"$to/bin/$name"
  chmod 755 "$to/bin/$name"
  "$to/bin/$name" --version
done
