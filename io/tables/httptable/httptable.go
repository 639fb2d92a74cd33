// Package httptable is the SQL connector 'http', which receives and posts JSON objects through package httpio. See
// docs/connectors/http.md.
package httptable

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/util/httpauth"
	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// Connector returns the option that registers the connector.
func Connector() streamsql.Option {
	return func(s *script.Session) {
		s.Connectors["http"] = &script.Connector{
			Name: "http", Read: read, Write: write, Secrets: []string{"url", "token"},
			Options: service.Options("listen", "id_field", "id_header", "skip_reused_ids", "tls_cert", "lenient_columns"),
		}
	}
}

func tokenOf(t *script.Table) string {
	token := t.Text("token", "")
	if t.Has("token") && (token == "" || !httpauth.IsValidToken(token)) {
		t.Fail("token", "the token is empty, or has a control character or surrounding whitespace; correct its variable or file")
	}
	return token
}

func read(p *model.Pipeline, t *script.Table, name string, _ []bool) (plan.Input, error) {
	o := httpio.Options{
		Inbox:  inbox.Options{Name: service.StorageName(t), SkipReusedIDs: t.Bool("skip_reused_ids")},
		Listen: t.Required("listen"), Token: tokenOf(t),
		IDField: t.Text("id_field", ""), IDHeader: t.Text("id_header", ""),
	}
	if host, _, err := net.SplitHostPort(o.Listen); err != nil {
		t.Fail("listen", "option listen must have a host and a port, such as 'localhost:8081'")
	} else if o.Token == "" && !httpauth.IsLoopback(host) {
		t.Fail("listen", "other machines may reach this address; add token = env('NAME'), or listen on localhost")
	}
	if path := t.Text("tls_cert", ""); path != "" {
		certificate, err := tls.LoadX509KeyPair(path, path)
		if err != nil {
			t.Fail("tls_cert", "option tls_cert must name a PEM file with the server's certificate and key: %v", err)
		}
		o.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	}
	format := service.JSON(t, func(m *message.Message) string {
		return fmt.Sprintf("the event of %s at path %.80q", m.Time.UTC().Format(time.RFC3339Nano), m.Topic)
	})
	// The name has no digest of the columns, because the inbox stores the messages as they were sent.
	rows := service.Read(p, t, source.Source[message.Message](httpio.Source(o)), format, model.Name(name))
	return service.Input(t, rows, false), nil
}

func write(t *script.Table, out script.Output) error {
	if err := service.RejectUpdates(t, out, "serve it with CREATE MATERIALIZED VIEW, write to a 'kafka' or 'database' table with a PRIMARY KEY"); err != nil {
		return err
	}
	if !t.Has("listen") {
		service.RejectOptions(t, "without listen", "tls_cert")
	}
	reject := service.Rejecter(out.Rows.Pipeline(), t)
	o := httpio.SinkOptions[string]{Name: t.Name, URL: t.Required("url"), Codec: message.Text(), OnReject: func(_ string, err error) error {
		return reject(context.Background(), fmt.Errorf("table %s: %w", t.Name, err))
	}}
	if token := tokenOf(t); token != "" {
		o.Header = http.Header{"Authorization": {"Bearer " + token}}
	}
	transforms.Write(service.Records(t, out), httpio.Sink(o), model.Name(out.Name))
	return nil
}
