// Package kafkasecurity tests the Kafka connector and the Kafka runner on a broker that requires TLS, client
// certificates and SCRAM, and enforces ACLs. The tests skip unless such a broker is running:
//
//	eval "$(go run ./testing/services/kafka up -secure)"
//	go test ./testing/suites/kafkasecurity
package kafkasecurity
