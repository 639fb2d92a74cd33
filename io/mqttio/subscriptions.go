package mqttio

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model/source"
)

// A subscriber is an inbox whose position also lists the subscriptions of the broker's session.
//
// Each subscription makes the broker queue all matching retained messages, which can displace live messages. The source
// must therefore subscribe only to filters that the session lacks, and MQTT cannot list a session's filters.
type subscriber struct {
	*inbox.Inbox
	// subscribed holds the comma-separated fingerprints of the granted filters. It is set by Open.
	subscribed atomic.Pointer[string]
}

// subscriptionsSeparator follows the inbox's position. Stored positions may lack it, and then list no subscriptions.
const subscriptionsSeparator = " mqtt-subscriptions="

func cutSubscriptions(s source.Split) (_ source.Split, subscribed string) {
	position, list, _ := bytes.Cut(s.Position, []byte(subscriptionsSeparator))
	s.Position = position
	return s, string(list)
}

func (s *subscriber) Open(ctx context.Context, split source.Split) (source.Reader[message.Message], error) {
	split, subscribed := cutSubscriptions(split)
	s.subscribed.Store(&subscribed)
	r, err := s.Inbox.Open(ctx, split)
	if err != nil {
		return nil, err
	}
	return reader{r, s}, nil
}

func (*subscriber) Acknowledges() bool { return true }

func (s *subscriber) Acknowledge(ctx context.Context, splits []source.Split) error {
	splits = slices.Clone(splits)
	for i := range splits {
		splits[i], _ = cutSubscriptions(splits[i])
	}
	in, _ := source.As[source.Acknowledging](s.Inbox)
	return in.Acknowledge(ctx, splits)
}

// missingFilters returns the filters of o that the session is not known to have.
func (s *subscriber) missingFilters(o Options) []string {
	subscribed := strings.Split(*s.subscribed.Load(), ",")
	return slices.DeleteFunc(slices.Clone(o.Topics), func(filter string) bool { return slices.Contains(subscribed, o.fingerprint(filter)) })
}

// setFilters records that the session has exactly the given filters.
func (s *subscriber) setFilters(o Options, filters []string) {
	var list []string
	for _, filter := range filters {
		list = append(list, o.fingerprint(filter))
	}
	s.subscribed.Store(new(strings.Join(list, ",")))
}

// fingerprint identifies a filter in one session of one broker.
func (o Options) fingerprint(filter string) string {
	u, _ := url.Parse(o.Broker.URL) // validated when the pipeline is built
	sum := sha256.Sum256([]byte(u.Host + "\x00" + o.ClientID + "\x00" + filter))
	return fmt.Sprintf("%x", sum[:8])
}

type reader struct {
	source.Reader[message.Message]
	subscriber *subscriber
}

func (r reader) Unwrap() any { return r.Reader }

func (r reader) Position() source.Split {
	s := r.Reader.Position()
	s.Position = slices.Concat(s.Position, []byte(subscriptionsSeparator+*r.subscriber.subscribed.Load()))
	return s
}
