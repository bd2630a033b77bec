package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/go-retryablehttp"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

func newClient(configured object) (*client, error) {
	setting := func(name string) string {
		return strings.TrimSpace(cmp.Or(text(configured, name), os.Getenv("FLOWPLANE_"+strings.ToUpper(name))))
	}
	base := strings.TrimSuffix(strings.TrimRight(setting("url"), "/"), apiPath)
	if !keepsSecrets(base) {
		return nil, errors.New("Set url or FLOWPLANE_URL to the API's https:// address.")
	}
	transport, err := newHTTPClient(setting("ca_bundle"))
	if err != nil {
		return nil, err
	}
	api := &client{base: base, http: transport}
	switch {
	// A token that is left in the environment must not replace the configuration's credential.
	case setting("token") != "" && text(configured, "client_id") == "":
		api.tokens = oauth2.StaticTokenSource(&oauth2.Token{AccessToken: setting("token")})
	case setting("client_id") != "" && setting("client_secret")+setting("identity_token_file") != "":
		source := credential{api, setting("client_id"), setting("client_secret"), setting("identity_token_file")}
		api.tokens = oauth2.ReuseTokenSourceWithExpiry(nil, source, 2*time.Minute)
	default:
		return nil, errors.New("Set FLOWPLANE_CLIENT_ID, and FLOWPLANE_CLIENT_SECRET or FLOWPLANE_IDENTITY_TOKEN_FILE.")
	}
	_, err = api.tokens.Token()
	return api, err
}

func keepsSecrets(address string) bool {
	parsed, err := url.Parse(address)
	if err != nil {
		return false
	}
	isLocal := parsed.Hostname() == "localhost" || net.ParseIP(parsed.Hostname()).IsLoopback()
	return parsed.Scheme == "https" || parsed.Scheme == "http" && isLocal
}

// newHTTPClient repeats requests after 429, 5xx and lost connections, as late as Retry-After says.
func newHTTPClient(caBundle string) (*http.Client, error) {
	retrying := retryablehttp.NewClient()
	retrying.Logger, retrying.RetryMax, retrying.ErrorHandler = nil, 6, retryablehttp.PassthroughErrorHandler
	retrying.HTTPClient.Timeout = time.Minute
	if caBundle != "" {
		pem, readErr := os.ReadFile(caBundle)
		roots, rootsErr := x509.SystemCertPool()
		if err := errors.Join(readErr, rootsErr); err != nil {
			return nil, err
		}
		if !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s has no certificate in PEM format.", caBundle)
		}
		retrying.HTTPClient.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	standard := retrying.StandardClient()
	// A redirect would turn a change into a read that looks like a success.
	standard.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	retrying.HTTPClient.CheckRedirect = standard.CheckRedirect
	return standard, nil
}

type credential struct {
	api                   *client
	id, secret, tokenFile string
}

// Token reads the file each time, because its platform rotates it.
func (c credential) Token() (*oauth2.Token, error) {
	if c.secret == "" {
		token, err := os.ReadFile(c.tokenFile)
		if err != nil {
			return nil, err
		}
		c.secret = strings.TrimSpace(string(token))
	}
	grant := clientcredentials.Config{
		ClientID: c.id, ClientSecret: c.secret, TokenURL: c.api.base + "/oauth/token", AuthStyle: oauth2.AuthStyleInParams,
	}
	return grant.Token(context.WithValue(context.Background(), oauth2.HTTPClient, c.api.http))
}
