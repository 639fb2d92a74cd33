package mqttio

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/warncode"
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
	// subscribed holds the comma-separated fingerprints of the granted filters: one for any address, and one for
	// the address at which the filter is confirmed. Stored positions may have only the latter. It is set by Open.
	subscribed    atomic.Pointer[string]
	warned        filterNotices
	markConnected func()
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

// anyHost is the host in the fingerprint that a filter has at every address of the broker.
const anyHost = ""

// missingFilters returns the filters of o that were not granted to the client ID at any address.
func (s *subscriber) missingFilters(o Options) []string {
	return slices.DeleteFunc(slices.Clone(o.Topics), func(filter string) bool {
		return s.has(o.fingerprint(o.host(), filter)) || s.has(o.fingerprint(anyHost, filter))
	})
}

// movedFilters returns the filters of o that were granted only at another address. The session has them if both
// addresses lead to one broker, which MQTT cannot show.
func (s *subscriber) movedFilters(o Options) []string {
	return slices.DeleteFunc(slices.Clone(o.Topics), func(filter string) bool {
		return s.has(o.fingerprint(o.host(), filter)) || !s.has(o.fingerprint(anyHost, filter))
	})
}

func (s *subscriber) has(fingerprint string) bool {
	return slices.Contains(strings.Split(*s.subscribed.Load(), ","), fingerprint)
}

// setFilters records that the session has exactly the given filters. Those in moved are not confirmed at this address.
func (s *subscriber) setFilters(o Options, filters, moved []string) {
	var list []string
	for _, filter := range filters {
		list = append(list, o.fingerprint(anyHost, filter))
		if !slices.Contains(moved, filter) {
			list = append(list, o.fingerprint(o.host(), filter))
		}
	}
	s.subscribed.Store(new(strings.Join(list, ",")))
}

// beginSession forgets the filters of the previous session, and reports its loss if there was one.
func (s *subscriber) beginSession(ctx context.Context, o Options) {
	hadSession := *s.subscribed.Load() != ""
	s.setFilters(o, nil, nil)
	if !hadSession {
		// A first start is healthy. It looks the same as a restart from a position that lists no filters.
		ctxlog.FromContext(ctx).Info("the MQTT broker started a new session, which lacks any earlier messages", "client", o.ClientID)
		return
	}
	warncode.SessionLost.Report(ctx, o.ClientID).Warn("the MQTT broker started a new session, so the queued messages of the previous one are lost", "client", o.ClientID)
}

func (o Options) host() string {
	u, _ := url.Parse(o.Broker.URL) // validated when the pipeline is built
	return u.Host
}

// fingerprint identifies a filter in one session at one host.
func (o Options) fingerprint(host, filter string) string {
	sum := sha256.Sum256([]byte(host + "\x00" + o.ClientID + "\x00" + filter))
	return fmt.Sprintf("%x", sum[:8])
}

// A deliveryLog records which of the filters that a session is assumed to have are confirmed by a message.
type deliveryLog struct {
	filters []string // all filters of the source

	mu          sync.Mutex
	hasMessages bool
	unconfirmed []string
}

// record notes a message. One that matches several filters confirms none, because any of them may have delivered it.
func (l *deliveryLog) record(topic string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hasMessages = true
	if len(l.unconfirmed) == 0 {
		return
	}
	matching := slices.DeleteFunc(slices.Clone(l.filters), func(filter string) bool { return !matchesFilter(filter, topic) })
	if len(matching) == 1 {
		l.unconfirmed = slices.DeleteFunc(slices.Clone(l.unconfirmed), func(filter string) bool { return filter == matching[0] })
	}
}

// confirm notes that the broker has granted the filters.
func (l *deliveryLog) confirm(filters []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unconfirmed = slices.DeleteFunc(slices.Clone(l.unconfirmed), func(filter string) bool { return slices.Contains(filters, filter) })
}

// doubtfulFilters returns the filters that the session may lack.
func (l *deliveryLog) doubtfulFilters() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.hasMessages {
		return l.filters
	}
	return l.unconfirmed
}

// matchesFilter reports whether a subscription to a filter delivers the messages of a topic.
func matchesFilter(filter, topic string) bool {
	if shared, isShared := strings.CutPrefix(filter, "$share/"); isShared && strings.Contains(shared, "/") {
		_, filter, _ = strings.Cut(shared, "/")
	}
	if strings.HasPrefix(topic, "$") && !strings.HasPrefix(filter, "$") {
		return false
	}
	hasLevel := true
	for level := range strings.SplitSeq(filter, "/") {
		if level == "#" {
			return true
		}
		name, rest, hasNext := strings.Cut(topic, "/")
		if !hasLevel || level != "+" && level != name {
			return false
		}
		topic = rest
		hasLevel = hasNext
	}
	return !hasLevel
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
