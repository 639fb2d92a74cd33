package fnapi

import (
	"context"
	"crypto/tls"
	"errors"
	"math"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// Security configures the encryption and authentication of connections to a portable runner.
type Security struct {
	// TLS, if not nil, encrypts the connections.
	TLS *tls.Config
	// Token, if not "", is sent with every call, as a bearer token.
	Token string
}

// Check returns an error if the token would be sent without encryption.
func (s Security) Check() error {
	if s.Token != "" && s.TLS == nil {
		return errors.New("fnapi: a bearer token needs TLS, because it would otherwise be sent in plain text")
	}
	return nil
}

// A Dialer opens the connection to an address; nil means TCP.
type Dialer func(ctx context.Context, address string) (net.Conn, error)

const flowControlWindow = 4 << 20 // flow control window per stream, in bytes

// Dial creates a lazily connected client. It lifts the default 4 MB message limit, because runners send whole bags
// in one message.
func (s Security) Dial(url string, dial Dialer) (*grpc.ClientConn, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	options := []grpc.DialOption{
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.MaxCallSendMsgSize(math.MaxInt32)),
		grpc.WithInitialWindowSize(flowControlWindow), grpc.WithInitialConnWindowSize(2 * flowControlWindow),
		grpc.WithWriteBufferSize(256 << 10), grpc.WithReadBufferSize(256 << 10),
	}
	if s.TLS != nil {
		options = append(options, grpc.WithTransportCredentials(credentials.NewTLS(s.TLS)))
	} else {
		options = append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))
	}
	if s.Token != "" {
		options = append(options, grpc.WithPerRPCCredentials(bearerToken(s.Token)))
	}
	if dial != nil {
		options = append(options, grpc.WithContextDialer(dial))
		url = "passthrough:///" + url
	}
	return grpc.NewClient(url, options...)
}

// ServerOptions returns the options for a server that runners call. The server has the same message limits as Dial,
// and requires the token from every caller.
func (s Security) ServerOptions() ([]grpc.ServerOption, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	options := []grpc.ServerOption{grpc.MaxRecvMsgSize(math.MaxInt32), grpc.MaxSendMsgSize(math.MaxInt32)}
	if t := s.TLS; t != nil {
		if len(t.Certificates) == 0 && t.GetCertificate == nil && t.GetConfigForClient == nil {
			return nil, errors.New("fnapi: the runner connects to this process, which has no certificate for TLS; set one in Security.TLS, or with -tls-cert")
		}
		options = append(options, grpc.Creds(credentials.NewTLS(t)))
	}
	if s.Token != "" {
		options = append(options, grpc.UnaryInterceptor(bearerToken(s.Token).unaryInterceptor), grpc.StreamInterceptor(bearerToken(s.Token).streamInterceptor))
	}
	return options, nil
}
