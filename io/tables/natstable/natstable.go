// Package natstable is the SQL connector 'nats', which reads and writes JSON messages in NATS JetStream through package
// natsio. See docs/connectors/nats.md.
package natstable

import (
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/natsio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// Connector returns the option that registers the connector.
func Connector() streamsql.Option {
	return func(s *script.Session) {
		s.Connectors["nats"] = &script.Connector{
			Name: "nats", Read: read, Write: write, Secrets: []string{"url"},
			Options: service.Options("stream", "subject", "start", "to_end", "domain", "credentials_file", "tls_ca", "tls_cert", "lenient_columns"),
		}
	}
}

func serverOf(t *script.Table) natsio.Server {
	s := natsio.Server{URL: t.Required("url"), Domain: t.Text("domain", "")}
	if path := t.Text("credentials_file", ""); path != "" {
		s.Options = append(s.Options, nats.UserCredentials(path))
	}
	if path := t.Text("tls_ca", ""); path == "system" {
		s.Options = append(s.Options, nats.Secure())
	} else if path != "" {
		s.Options = append(s.Options, nats.RootCAs(path))
	}
	if path := t.Text("tls_cert", ""); path != "" {
		s.Options = append(s.Options, nats.ClientCert(path, path))
	}
	return s
}

func read(p *model.Pipeline, t *script.Table, name string, _ []bool) (plan.Input, error) {
	src := natsio.Source(natsio.Options{
		Server: serverOf(t), Stream: t.Required("stream"), Subjects: service.List(t.Text("subject", "")),
		Latest: t.Choice("start", "earliest", "latest") == "latest", ToEnd: t.Bool("to_end"),
	})
	format := service.JSON(t, func(m *message.Message) string { return fmt.Sprintf("subject %s, sequence %s", m.Topic, m.ID) })
	return service.Input(t, service.Read(p, t, src, format, t.SourceName(name)), false), nil
}

func write(t *script.Table, out script.Output) error {
	if err := service.RejectUpdates(t, out, "write to a 'kafka' or 'database' table with a PRIMARY KEY"); err != nil {
		return err
	}
	subject := t.Required("subject")
	if subject == "" || strings.ContainsAny(subject, "*>, \t") {
		t.Fail("subject", "INSERT INTO needs a table with one subject, without wildcards")
	}
	sink := natsio.Sink(natsio.SinkOptions[string]{Server: serverOf(t), Subject: func(string) string { return subject }, Codec: message.Text()})
	transforms.Write(service.Records(t, out), sink, model.Name(out.Name))
	return nil
}
