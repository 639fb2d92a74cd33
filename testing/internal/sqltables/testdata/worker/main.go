// Worker runs SQL on Kafka topics. The soak step "releases" builds it with earlier releases.
package main

import (
	"github.com/millrace/millrace/io/tables/kafkatable"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

func main() { sqlcommand.Main(kafkatable.Connector()) }
