// Package members contains the kill test of the Kafka runner. It requires a real cluster:
//
//	go run ./testing/services/kafka up
//	MILLRACE_KAFKA=127.0.0.1:29092 go test -v ./testing/internal/members -kills=20 -pauses=5
//
// Three worker processes read a topic while it is being filled, and the test kills and pauses them. The members step
// of .ci/soak also kills a broker, and its endurance step runs for an hour on three brokers. -bench Moves measures how
// long a 1 GB key group takes to migrate, and -bench Spilling the rate and memory of state that exceeds its budget.
//
// Two tests need no cluster. One runs a worker like the Deployment in docs/runners/kafka-runner.md. The other, with
// -mutate, checks that the tests detect a violation of each rule of the runner.
//
// Invariant: the committed results equal those of the direct runner, regardless of when faults occur. The seed
// determines the events and the order of the faults, but not what a worker is doing when a fault occurs.
package members
