. ./cluster.env
TOKEN=$(curl -fsS --user "$ZEEBE_CLIENT_ID:$ZEEBE_CLIENT_SECRET" \
  --data "grant_type=client_credentials&audience=$ZEEBE_TOKEN_AUDIENCE" \
  "$ZEEBE_AUTHORIZATION_SERVER_URL" | sed 's/.*"access_token": *"\([^"]*\)".*/\1/')
curl -sS --oauth2-bearer "$TOKEN" "$ZEEBE_REST_ADDRESS/view/v1/events" \
  --header 'Content-Type: application/cloudevents+json' \
  --data '{"specversion": "1.0", "id": "1", "source": "shop",
    "type": "shop.order.placed", "subject": "order-10460"}'
