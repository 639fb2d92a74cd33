package kafkautil

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

// parseOAuth returns the OAUTHBEARER mechanism for lines of the form name=value.
func parseOAuth(lines []string) (sasl.Mechanism, error) {
	var file string
	endpoint, extensions := new(tokenEndpoint), map[string]string{}
	for i, line := range lines {
		name, value, _ := strings.Cut(line, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		switch extension, isExtension := strings.CutPrefix(name, "extension."); {
		case name == "token-file":
			file = value
		case name == "token-url":
			endpoint.TokenURL = value
		case name == "client-id":
			endpoint.ClientID = value
		case name == "client-secret":
			endpoint.ClientSecret = value
		case name == "scope":
			endpoint.Scopes = strings.Fields(value)
		case isExtension:
			extensions[extension] = value
		default:
			return nil, fmt.Errorf("setting %d is unknown; write name=value, where name is token-file, token-url, client-id, client-secret, scope or extension.NAME", i+1)
		}
	}
	token, err := endpoint.token, endpoint.validate()
	if (file == "") == (endpoint.TokenURL == "") {
		return nil, errors.New("OAUTHBEARER needs either token-file or token-url")
	} else if file != "" {
		token = func(context.Context) (string, error) { return readToken(file) } // reread the file for each connection, because tokens rotate
		_, err = readToken(file)
	}
	if err != nil {
		return nil, err
	}
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		t, err := token(ctx)
		return oauth.Auth{Token: t, Extensions: extensions}, err
	}), nil
}

func readToken(path string) (string, error) {
	text, err := os.ReadFile(path)
	token := strings.TrimSpace(string(text))
	if err == nil && token == "" {
		err = fmt.Errorf("the token file %s is empty", path)
	}
	return token, err
}

// A tokenEndpoint obtains tokens with the client credentials grant.
type tokenEndpoint struct {
	clientcredentials.Config

	mu      sync.Mutex
	cached  *oauth2.Token
	renewAt time.Time
}

func (e *tokenEndpoint) validate() error {
	u, err := url.Parse(e.TokenURL)
	switch {
	case err != nil || u.Host == "":
		return errors.New("token-url is not a valid URL")
	case u.Scheme != "https" && (u.Scheme != "http" || u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback()):
		return errors.New("token-url must begin with https://, because the request contains the client secret")
	case e.ClientID == "" || e.ClientSecret == "":
		return errors.New("token-url needs client-id and client-secret")
	}
	return nil
}

// token returns an access token. A token is cached for only half of its lifetime, because a broker ends a session when
// the session's token expires. If renewal fails, the cached token is used until it expires.
func (e *tokenEndpoint) token(ctx context.Context) (string, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Now().Before(e.renewAt) {
		return e.cached.AccessToken, nil
	}
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout/2)
	defer cancel()
	switch t, err := e.Token(ctx); {
	case err == nil && t.Expiry.IsZero():
		e.cached, e.renewAt = t, time.Now().Add(time.Minute)
	case err == nil:
		e.cached, e.renewAt = t, time.Now().Add(time.Until(t.Expiry)/2)
	case e.cached.Valid():
		e.renewAt = time.Now().Add(RequestTimeout / 2)
	default:
		return "", fmt.Errorf("requesting an OAuth token: %w; check token-url, client-id and client-secret", err)
	}
	return e.cached.AccessToken, nil
}
