package mistakes_test

import (
	"crypto/tls"

	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func readHTTP(o httpio.Options) func(*model.Pipeline) {
	return func(p *model.Pipeline) { transforms.Read(p, httpio.Source(o)) }
}

var messageConnectors = []mistake{
	{"no message source", func(p *model.Pipeline) { message.Read[message.Message](p, nil, message.Options[string]{}) }},
	{"an inbox without a name", readHTTP(httpio.Options{})},
	{"a negative inbox size", readHTTP(httpio.Options{Inbox: inbox.Options{Name: "a", MaxBytes: -1}})},
	{"a negative body size", readHTTP(httpio.Options{MaxBodyBytes: -1})},
	{"a token with a line break", readHTTP(httpio.Options{Token: "secret\n"})},
	{"an empty webhook secret", readHTTP(httpio.Options{Signature: httpio.Stripe("")})},
	{"an address without a host", readHTTP(httpio.Options{Listen: "8081"})},
	{"Authenticated with its own server", readHTTP(httpio.Options{Listen: ":8081", Authenticated: true})},
	{"TLS without a certificate", readHTTP(httpio.Options{Listen: ":8081", TLS: &tls.Config{}})},
	{"a public address without authentication", readHTTP(httpio.Options{Listen: ":8081"})},
	{"a sink URL without a scheme", func(p *model.Pipeline) {
		transforms.Write(transforms.Create(p, "a"), httpio.Sink(httpio.SinkOptions[string]{Name: "a", URL: "example.com?token=secret"}))
	}},
}
