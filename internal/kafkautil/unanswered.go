package kafkautil

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// UnansweredRequests is a client hook that counts the transaction requests that were sent and got no response. The client
// retries such a request, but the first copy may still reach the broker later, and would then apply to whatever
// transaction is open under the same transactional ID.
type UnansweredRequests struct{ n atomic.Int64 }

// Any reports whether any request is unanswered. Call it only while the client has no transaction request in progress.
func (u *UnansweredRequests) Any() bool { return u.n.Load() != 0 }

// OnBrokerWrite implements [kgo.HookBrokerWrite]. It counts a transaction request as unanswered.
func (u *UnansweredRequests) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if changesTransaction(key) {
		u.n.Add(1)
	}
}

// OnBrokerRead implements [kgo.HookBrokerRead]. It counts a transaction request as answered.
func (u *UnansweredRequests) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if changesTransaction(key) && err == nil {
		u.n.Add(-1)
	}
}

// changesTransaction reports whether requests with this API key modify a transaction. It excludes Produce, because
// brokers reject a delayed duplicate by its sequence number.
func changesTransaction(key int16) bool {
	switch kmsg.Key(key) {
	case kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn:
		return true
	}
	return false
}
