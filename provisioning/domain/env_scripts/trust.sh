# The rest adds this installation's certificate authority to those that this machine trusts already.
# It writes copies into your cache folder and changes no system file.
flowplane_dir="${XDG_CACHE_HOME:-${HOME:-/dev/null}/.cache}/flowplane-trust/@ID@"
mkdir -p "$flowplane_dir" 2>/dev/null && [ -w "$flowplane_dir" ] || flowplane_dir=$(mktemp -d) ||
  { echo "Clients will not trust Flowplane: set XDG_CACHE_HOME to a writable folder." >&2; return 1; }
flowplane_draft=$(mktemp -d "$flowplane_dir/draft.XXXXXX")
printf %s '@AUTHORITY@' >"$flowplane_draft/ca.pem"
command mv -f "$flowplane_draft/ca.pem" "$flowplane_dir/ca.pem"
flowplane_authority="$flowplane_dir/ca.pem"

for flowplane_file in "$flowplane_authority" "${SSL_CERT_FILE:-}" "${REQUESTS_CA_BUNDLE:-}" "${CURL_CA_BUNDLE:-}" \
  "${GRPC_DEFAULT_SSL_ROOTS_FILE_PATH:-}" "${NODE_EXTRA_CA_CERTS:-}" "${CAMUNDA_CUSTOM_ROOT_CERT_PATH:-}" \
  "${ZEEBE_CLIENT_SSL_ROOT_CERTS_PATH:-}" /etc/ssl/certs/ca-certificates.crt \
  /etc/pki/tls/cert.pem /etc/ssl/ca-bundle.pem /etc/ssl/cert.pem "$(python3 -I -m certifi 2>/dev/null || :)"; do
  if [ -f "$flowplane_file" ] && [ -r "$flowplane_file" ]; then tr -d '\r' <"$flowplane_file"; echo; fi
done | awk '/-BEGIN CERTIFICATE-/ { pem = "" } { pem = pem $0 "\n" }
  /-END CERTIFICATE-/ && seen[pem]++ == 0 { printf "%s", pem }' >"$flowplane_draft/bundle" ||
  { echo "Clients will not trust Flowplane: awk could not write to $flowplane_dir." >&2; return 1; }
# Names follow the content, so that shells that trust different authorities keep different files.
flowplane_bundle="$flowplane_dir/$(cksum <"$flowplane_draft/bundle" | tr -cd 0-9).pem"
command mv -f "$flowplane_draft/bundle" "$flowplane_bundle"

# Java reads no PEM file for its token request, so it gets a copy of its own trust store with one more entry.
flowplane_java=$("${JAVA_HOME:+$JAVA_HOME/bin/}java" -XshowSettings:properties -version 2>&1 || :)
flowplane_property() { printf '%s\n' "$flowplane_java" | sed -n "s/^ *$1 = //p"; }
for flowplane_file in "$(flowplane_property javax.net.ssl.trustStore)" \
  "$(flowplane_property java.home)/lib/security/jssecacerts" "$(flowplane_property java.home)/lib/security/cacerts"; do
  [ -f "$flowplane_file" ] || continue
  case "$flowplane_file" in "$flowplane_dir"/*) break ;; esac
  flowplane_store="$flowplane_dir/$(cksum <"$flowplane_file" | tr -cd 0-9).truststore"
  if [ ! -f "$flowplane_store" ]; then
    cat "$flowplane_file" >"$flowplane_draft/store"
    flowplane_password=$(flowplane_property javax.net.ssl.trustStorePassword)
    STORE_PASSWORD="${flowplane_password:-changeit}" "$(flowplane_property java.home)/bin/keytool" -importcert \
      -noprompt -alias "flowplane-${flowplane_draft##*.}" -file "$flowplane_authority" \
      -keystore "$flowplane_draft/store" -storepass:env STORE_PASSWORD >"$flowplane_draft/log" 2>&1 ||
      { echo "Java will not trust Flowplane: $(tail -n 1 "$flowplane_draft/log")" >&2; break; }
    command mv -f "$flowplane_draft/store" "$flowplane_store"
  fi
  export JAVA_TOOL_OPTIONS="${JAVA_TOOL_OPTIONS:+$JAVA_TOOL_OPTIONS }-Djavax.net.ssl.trustStore=\"$flowplane_store\""
  break
done

@EXPORTS@
# curl prefers this to SSL_CERT_FILE.
[ -z "${CURL_CA_BUNDLE:-}" ] || export CURL_CA_BUNDLE="$flowplane_bundle"
command rm -rf "$flowplane_draft"
unset -f flowplane_property
unset flowplane_dir flowplane_draft flowplane_file flowplane_java flowplane_store flowplane_password
unset flowplane_authority flowplane_bundle
