package main

import (
	"bytes"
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

func newClient(ctx context.Context, configured object) (*client, error) {
	setting := func(name string) string {
		return strings.TrimSpace(cmp.Or(text(configured, name), os.Getenv("FLOWPLANE_"+strings.ToUpper(name))))
	}
	address, err := url.Parse(setting("url"))
	if err != nil || !keepsSecrets(address) {
		return nil, errors.New("Set url or FLOWPLANE_URL to the API's https:// address.")
	}
	transport, err := newHTTPClient(setting("ca_bundle"))
	if err != nil {
		return nil, err
	}
	// As for flowctl, the address of any page or route will do.
	api := &client{base: address.Scheme + "://" + address.Host, http: transport}
	switch {
	// A token or secret that is left in the environment must not replace the configuration's credential.
	case setting("token") != "" && text(configured, "client_id") == "":
		api.tokens = oauth2.StaticTokenSource(&oauth2.Token{AccessToken: setting("token")})
	case setting("client_id") != "" && setting("client_secret")+setting("identity_token_file") != "":
		source := credential{api, setting("client_id"), setting("client_secret"), setting("identity_token_file")}
		if text(configured, "identity_token_file") != "" && text(configured, "client_secret") == "" {
			source.secret = ""
		}
		api.tokens = oauth2.ReuseTokenSourceWithExpiry(nil, source, 2*time.Minute)
	default:
		return nil, errors.New("Set FLOWPLANE_CLIENT_ID, and FLOWPLANE_CLIENT_SECRET or FLOWPLANE_IDENTITY_TOKEN_FILE.")
	}
	me, err := api.call(ctx, "GET", "/me", nil)
	api.organization = text(me, "organization_id")
	if errors.As(err, &x509.UnknownAuthorityError{}) {
		err = fmt.Errorf("%w. For a private authority, set FLOWPLANE_CA_BUNDLE to its PEM file. "+
			"The console has the installation's own at %s/trust/ca-bundle.pem.", err, apiPath)
	}
	return api, err
}

// readFile expands ~, which neither Terraform nor a shell's quotes do, and drops an editor's byte order mark.
func readFile(name string) ([]byte, error) {
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(name, "~/") {
		name = home + name[1:]
	}
	content, err := os.ReadFile(name)
	return bytes.TrimPrefix(content, []byte("\ufeff")), err
}

func keepsSecrets(parsed *url.URL) bool {
	isLocal := parsed.Hostname() == "localhost" || net.ParseIP(parsed.Hostname()).IsLoopback()
	return parsed.Scheme == "https" || parsed.Scheme == "http" && isLocal
}

// newHTTPClient repeats requests after 429, 5xx and lost connections, as late as Retry-After says.
func newHTTPClient(caBundle string) (*http.Client, error) {
	retrying := retryablehttp.NewClient()
	retrying.Logger, retrying.RetryMax, retrying.ErrorHandler = nil, 6, retryablehttp.PassthroughErrorHandler
	retrying.HTTPClient.Timeout = time.Minute
	if caBundle != "" {
		pem, readErr := readFile(caBundle)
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
		token, err := readFile(c.tokenFile)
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
