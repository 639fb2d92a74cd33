// Package kafkacluster contains the kill test of the Kafka runner. It requires a real cluster:
//
//	go run ./testing/services/kafka up
//	MILLRACE_KAFKA=127.0.0.1:29092 go test -v ./testing/suites/kafkacluster -kills=20 -pauses=5
//
// Three worker processes read a topic while it is being filled, and the test kills and pauses them. In the script
// .ci/soak, the "members" step also kills a broker, and the "endurance" step runs for an hour on three brokers. -bench
// Moves measures how long a 1 GB key group takes to migrate. -tags bench -bench Spilling measures throughput and memory use when
// state exceeds its memory budget.
//
// Two tests need no cluster. One runs a worker configured like the Kubernetes Deployment in
// docs/runners/kafka-runner.md. The other, enabled by -mutate, breaks each protocol rule listed in runners/kafka/doc.go
// and checks that the runner's tests then fail.
//
// Invariant: the committed results equal those of the direct runner, regardless of when faults occur. The seed
// determines the events and the order of the faults, but not what a worker is doing when a fault occurs.
package kafkacluster
