set -eu
member() { sed -n "s/.*\"$1\": *\"\([^\"]*\)\".*/\1/p"; }
TOKEN=$(curl -fsS --user "$ZEEBE_CLIENT_ID:$ZEEBE_CLIENT_SECRET" \
  --data "grant_type=client_credentials&audience=$ZEEBE_TOKEN_AUDIENCE" \
  "$ZEEBE_AUTHORIZATION_SERVER_URL" | member access_token)
call() { path=$1; shift; curl -fsS --oauth2-bearer "$TOKEN" "$ZEEBE_REST_ADDRESS/v2/$path" "$@"; }
post() { call "$1" --header 'Content-Type: application/json' --data "$2"; }

call deployments --form resources=@greet.bpmn >/dev/null

# This call returns when the instance has completed, so it runs in the background.
post process-instances '{"processDefinitionId": "greet", "variables": {"name": "Ada"},
  "awaitCompletion": true}' | member greeting &

JOB=$(post jobs/activation '{"type": "greet", "maxJobsToActivate": 1, "timeout": 60000,
  "requestTimeout": 10000}' | member jobKey)
post "jobs/$JOB/completion" '{"variables": {"greeting": "Hello, Ada!"}}'
wait
echo
