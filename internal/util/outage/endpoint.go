package outage

import (
	"net/url"
	"strings"
)

// An Endpoint describes the server of a source or sink. A job waits only for a server that has worked before, because a
// wrong address causes the same errors as an outage.
type Endpoint struct {
	// Address is the server's host and port, or "" if they are unknown. It is logged and stored, so it has no secrets.
	Address string
	// HasConnected reports whether the connector has reached the server in this process. If it is nil, the runner infers
	// that from a successful read, sweep or commit. A source that connects in the background must set it.
	HasConnected func() bool
}

// A Client is a source or sink that describes its server.
type Client interface {
	// Endpoint does no I/O.
	Endpoint() Endpoint
}

// AddressOfURL returns the host and port of a URL, whose scheme is optional. It returns "" for an invalid URL.
func AddressOfURL(text string) string {
	if !strings.Contains(text, "://") {
		text = "//" + text
	}
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}

	// An unescaped delimiter in a password makes the start of the credentials look like the host.
	if u.User == nil && strings.Contains(text, "@") {
		return ""
	}
	return u.Host
}
