package kafkatable

import (
	"flag"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/tables/internal/schemas"
	"github.com/millrace/millrace/io/tables/internal/service"
)

// A Format is an encoding of keys and values whose schemas are in a registry. The packages avroformat and protoformat
// provide one each.
type Format schemas.Format

// formatPackages has the package that provides each format.
var formatPackages = map[string]string{"avro": "avroformat", "protobuf": "protoformat"}

var (
	registryOptions = []string{"registry_user", "registry_tls_ca", "registry_tls_cert", "key_format", "subject", "key_subject", "message", "key_message"}
	registrySecrets = []string{"registry_password", "registry_token"}
)

// An encoding describes the records of a table.
type encoding struct {
	debezium bool
	// keys and values are nil for JSON without a registry.
	keys, values *schemas.Registry
}

func (c connector) encodingOf(t *script.Table) (e encoding) {
	format := t.Choice("format", "json", "avro", "protobuf", "debezium", "debezium-avro")
	e.debezium = format == "debezium" || format == "debezium-avro"
	switch format {
	case "debezium":
		format = "json"
	case "debezium-avro":
		format = "avro"
	}
	if format == "json" && !t.Has("registry_url") {
		service.RejectOptions(t, "without registry_url", slices.Concat(registryOptions, registrySecrets)...)
		return e
	}

	api := registryClient(t)
	check := mismatchCheck(t)
	values := c.format(t, "format", format)
	e.values = schemas.NewRegistry(api, values, schemas.Options{Debezium: e.debezium, Message: t.Text("message", ""), Mismatch: check})
	keyFormat := format
	if t.Has("key_format") {
		keyFormat = t.Choice("key_format", "plain", "json", "avro", "protobuf")
	}
	if keyFormat != "plain" {
		keys := c.format(t, "key_format", keyFormat)
		e.keys = schemas.NewRegistry(api, keys, schemas.Options{Debezium: e.debezium, Message: t.Text("key_message", ""), Mismatch: check})
	}
	return e
}

// mismatchCheck returns the function that accepts a changed value if its column is undeclared, unused or lenient.
func mismatchCheck(t *script.Table) schemas.Mismatch {
	isLenient := service.LenientColumns(t)
	return func(field string, isWritten bool, problem, remedy string) error {
		for i, c := range t.Columns {
			if columnname.Fold(c.Name) == columnname.Fold(field) && (isWritten || t.Used[i]) && !isLenient[i] {
				return service.Mismatch(c.Name, problem, remedy)
			}
		}
		return nil
	}
}

func (c connector) format(t *script.Table, option, name string) schemas.Format {
	if name == "json" {
		return schemas.JSON
	}
	i := slices.IndexFunc(c.formats, func(f Format) bool { return f.Name == name })
	if i < 0 {
		t.Fail(option, "this program lacks the format %s; register the connector with kafkatable.ConnectorWith(%s.Format())", name, formatPackages[name])
	}
	return schemas.Format(c.formats[i])
}

func registryClient(t *script.Table) *sr.Client {
	addresses := service.List(t.Required("registry_url"))
	if strings.Contains(t.Required("registry_url"), "@") { // without a position, which would show the password
		syntax.Pos{}.Fail("option registry_url of table %s must not have credentials; use registry_user and registry_password = env('NAME')", t.Name)
	}
	hasTLS := t.Has("registry_tls_ca") || t.Has("registry_tls_cert")
	for _, address := range addresses {
		u, err := url.Parse(address)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			t.Fail("registry_url", "option registry_url must be a URL such as 'https://registry:8081'")
		} else if hasTLS && u.Scheme != "https" {
			t.Fail("registry_url", "option registry_url must start with https, because the table has TLS options for the registry")
		}
	}
	if addresses == nil {
		t.Fail("registry_url", "option registry_url is empty; set it to a URL such as 'https://registry:8081'")
	}

	opts := []sr.ClientOpt{sr.URLs(addresses...)}
	if t.Has("registry_token") {
		service.RejectOptions(t, "with registry_token", "registry_user", "registry_password")
		opts = append(opts, sr.BearerToken(t.Required("registry_token")))
	} else if t.Has("registry_user") || t.Has("registry_password") {
		opts = append(opts, sr.BasicAuth(t.Required("registry_user"), t.Required("registry_password")))
	}
	if hasTLS {
		opts = append(opts, sr.DialTLSConfig(applyFlags(t, "registry_", "tls_ca", "tls_cert").TLS))
	}
	client, err := sr.NewClient(opts...)
	if err != nil {
		t.Fail("registry_url", "option registry_url: %v", err)
	}
	return client
}

// applyFlags applies the options with a prefix as the flags of the same names, so that both accept the same files.
func applyFlags(t *script.Table, prefix string, names ...string) (c kafkaio.Cluster) {
	var flags flag.FlagSet
	c.AddFlags(&flags, "table")
	for _, name := range names {
		option := prefix + name
		if !t.Has(option) {
			continue
		}
		if err := flags.Set("table-"+strings.ReplaceAll(name, "_", "-"), t.Text(option, "")); err != nil {
			t.Fail(option, "option %s: %v", option, err)
		}
	}
	return c
}
