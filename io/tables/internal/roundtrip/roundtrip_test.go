// Package roundtrip tests SQL's Kafka and HTTP connectors in each format; testing/suites/sqltables has their other tests. It
// is separate because go mod tidy downloads the test dependencies of every package that a user imports.
package roundtrip

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/io/tables/avroformat"
	"github.com/millrace/millrace/io/tables/httptable"
	"github.com/millrace/millrace/io/tables/kafkatable"
	"github.com/millrace/millrace/io/tables/protoformat"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

func TestMain(m *testing.M) {
	sqljob.Main(m, func() {
		sqlcommand.Main(kafkatable.ConnectorWith(avroformat.Format(), protoformat.Format()), httptable.Connector())
	})
}

func TestPostedEventsAreReadBackInEachFormat(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "json", "avro", "protobuf"))
	defer cluster.Close()
	registry := srfake.New()
	defer registry.Close()
	registry.SeedSchema("avro-value", 1, 1, sr.Schema{Schema: avroSchema})
	registry.SeedSchema("protobuf-value", 1, 2, protobufSchema(t))

	table := func(format, options string) string {
		if format != "json" {
			options += fmt.Sprintf(", registry_url = '%s'", registry.URL())
		}
		return fmt.Sprintf(`CREATE TABLE %[1]s_orders (shop text NOT NULL, cents bigint NOT NULL)
			WITH (connector = 'kafka', brokers = '%[2]s', topic = '%[1]s', format = '%[1]s'%[3]s);`, format, cluster.ListenAddrs()[0], options)
	}
	formats := []string{"json", "avro", "protobuf"}

	script := "CREATE TABLE posted (shop text NOT NULL, cents bigint NOT NULL) WITH (connector = 'http', listen = '127.0.0.1:0');"
	for _, format := range formats {
		script += table(format, "") + "INSERT INTO " + format + "_orders SELECT * FROM posted;"
	}
	job := sqljob.Serve(t, script, t.TempDir())
	address := job.Address("accepting events")
	job.Await("202 Accepted", func() string {
		events := strings.NewReader(`[{"shop": "bern", "cents": 250}, {"shop": "zürich", "cents": -3}]`)
		response, err := http.Post("http://"+address, "application/json", events)
		sqljob.Must(t, err)
		response.Body.Close()
		return response.Status
	})

	for _, format := range formats {
		query := table(format, ", to_end = true") + "SELECT * FROM " + format + "_orders ORDER BY shop"
		job.Await("shop,cents\nbern,250\nzürich,-3\n", func() string { return sqljob.Run(t, query) })
	}
}

const avroSchema = `{"type": "record", "name": "Order",
	"fields": [{"name": "shop", "type": "string"}, {"name": "cents", "type": "long"}]}`

func protobufSchema(t *testing.T) sr.Schema {
	const text = `syntax: "proto3" message_type {name: "Order"
		field {name: "shop" number: 1 type: TYPE_STRING}
		field {name: "cents" number: 2 type: TYPE_INT64}}`
	var file descriptorpb.FileDescriptorProto
	sqljob.Must(t, prototext.Unmarshal([]byte(text), &file))
	data, err := proto.Marshal(&file)
	sqljob.Must(t, err)
	return sr.Schema{Schema: base64.StdEncoding.EncodeToString(data), Type: sr.TypeProtobuf}
}
