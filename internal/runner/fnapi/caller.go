package fnapi

import (
	"context"
	"net"

	"google.golang.org/grpc/peer"
)

// Flink's TaskManagers listen on all interfaces, but advertise their endpoints as localhost, even to workers on other
// machines. A worker therefore replaces localhost with the address of the gRPC caller that started it.

// callerHost returns the host of the gRPC caller, or "" if it is on this machine.
func callerHost(ctx context.Context) string {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return ""
	}
	from, isTCP := p.Addr.(*net.TCPAddr)
	to, _ := p.LocalAddr.(*net.TCPAddr)
	if !isTCP || isLocalhost(from.IP.String()) || to != nil && from.IP.Equal(to.IP) { // the caller is on this machine
		return ""
	}
	host := from.IP.String()
	if from.Zone != "" {
		host += "%" + from.Zone
	}
	return host
}

func isLocalhost(host string) bool {
	return host == "localhost" || host == "127.0.0.1" || host == "::1"
}

// resolveEndpoint returns the address at which the worker can reach an endpoint that the runner advertises as url.
func (o *Options) resolveEndpoint(url string) string {
	host, port, err := net.SplitHostPort(url)
	if o.runnerHost == "" || err != nil || !isLocalhost(host) {
		return url
	}
	return net.JoinHostPort(o.runnerHost, port)
}
