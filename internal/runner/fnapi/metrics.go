package fnapi

import (
	"encoding/binary"
	"math"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
)

// A metricValue is a metric value that a bundle reports to the runner.
type metricValue interface {
	// payload encodes the measured value; it is nil if there is none.
	payload() []byte
}

// A Counter is a sum. It is safe for concurrent use.
type Counter struct{ n atomic.Int64 }

// Add adds n, which may be negative.
func (c *Counter) Add(n int64) { c.n.Add(n) }

func (c *Counter) payload() []byte { return binary.AppendUvarint(nil, uint64(c.n.Load())) }

// A Distribution tracks the count, sum, minimum and maximum of values. It is safe for concurrent use.
type Distribution struct {
	mu                             sync.Mutex
	count, sum, minValue, maxValue int64
}

// Update adds a value.
func (d *Distribution) Update(v int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.count == 0 {
		d.minValue, d.maxValue = math.MaxInt64, math.MinInt64
	}
	d.count, d.sum, d.minValue, d.maxValue = d.count+1, d.sum+v, min(d.minValue, v), max(d.maxValue, v)
}

func (d *Distribution) payload() (out []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.count == 0 {
		return nil
	}
	for _, v := range []int64{d.count, d.sum, d.minValue, d.maxValue} {
		out = binary.AppendUvarint(out, uint64(v))
	}
	return out
}

// A Gauge holds the latest value. It is safe for concurrent use.
type Gauge struct {
	mu        sync.Mutex
	hasValue  bool
	updatedAt int64
	v         int64
}

// Set sets the value, measured at the given time.
func (g *Gauge) Set(at time.Time, v int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.hasValue, g.updatedAt, g.v = true, at.UnixMilli(), v
}

func (g *Gauge) payload() []byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.hasValue {
		return nil
	}
	return binary.AppendUvarint(binary.AppendUvarint(nil, uint64(g.updatedAt)), uint64(g.v))
}

// A metricKey identifies a metric by its urn, type and labels.
type metricKey struct{ urn, kind, labels string }

func (m metricKey) toMonitoringInfo() *pipepb.MonitoringInfo {
	out := &pipepb.MonitoringInfo{Urn: m.urn, Type: m.kind, Labels: map[string]string{}}
	for l := range strings.SplitSeq(m.labels, "\x00") {
		k, v, _ := strings.Cut(l, "=")
		out.Labels[k] = v
	}
	return out
}

// metricIDs assigns short IDs to a worker's metrics, so that the runner need not receive their full descriptions
// each time.
type metricIDs struct {
	mu       sync.Mutex
	ids      map[metricKey]string
	keysByID []metricKey
}

func (m *metricIDs) id(key metricKey) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	id, ok := m.ids[key]
	if !ok {
		if m.ids == nil {
			m.ids = map[metricKey]string{}
		}
		id = strconv.FormatInt(int64(len(m.keysByID)), 36)
		m.ids[key], m.keysByID = id, append(m.keysByID, key)
	}
	return id
}

// lookup returns the metrics with these ids. It leaves out unknown ids.
func (m *metricIDs) lookup(ids []string) map[string]*pipepb.MonitoringInfo {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[string]*pipepb.MonitoringInfo{}
	for _, id := range ids {
		if i, err := strconv.ParseInt(id, 36, 32); err == nil && i >= 0 && int(i) < len(m.keysByID) {
			out[id] = m.keysByID[i].toMonitoringInfo()
		}
	}
	return out
}

// bundleMetrics are the metrics of one bundle.
type bundleMetrics struct {
	ids         *metricIDs
	mu          sync.Mutex
	valuesByKey map[metricKey]metricValue

	elementCountByCollection map[string]*Counter // number of elements, by collection
	inputElementCount        *Counter            // number of input elements; nil unless the stage has exactly one input port
}

const sumInt64 = "beam:metrics:sum_int64:v1"

func (m *bundleMetrics) init(b *Bundle) {
	m.ids, m.valuesByKey, m.elementCountByCollection = &b.worker.metrics, map[metricKey]metricValue{}, map[string]*Counter{}
	for _, ports := range []map[string]*Port{b.desc.In, b.desc.Out} {
		for _, p := range ports {
			m.elementCountByCollection[p.PCollection] = metricValueOf[Counter](m, metricKey{"beam:metric:element_count:v1", sumInt64, "PCOLLECTION=" + p.PCollection})
		}
	}
	for id := range b.desc.In {
		if len(b.desc.In) == 1 {
			m.inputElementCount = metricValueOf[Counter](m, metricKey{"beam:metric:data_channel:read_index:v1", sumInt64, "PTRANSFORM=" + id})
		}
	}
}

func (m *bundleMetrics) countInputElement(p *Port) {
	m.elementCountByCollection[p.PCollection].Add(1)
	if m.inputElementCount != nil {
		m.inputElementCount.Add(1)
	}
}

func (m *bundleMetrics) countOutputElement(p *Port) { m.elementCountByCollection[p.PCollection].Add(1) }

func metricValueOf[M any, P interface {
	*M
	metricValue
}](m *bundleMetrics, key metricKey) P {
	m.mu.Lock()
	defer m.mu.Unlock()
	if got, ok := m.valuesByKey[key].(P); ok {
		return got
	}
	p := P(new(M))
	m.valuesByKey[key] = p
	return p
}

func userMetricKey(kind, transform, namespace, name string) metricKey {
	return metricKey{"beam:metric:user:" + kind + ":v1", "beam:metrics:" + kind + ":v1",
		"PTRANSFORM=" + transform + "\x00NAMESPACE=" + namespace + "\x00NAME=" + name}
}

// Counter returns the bundle's counter with this name.
func (b *Bundle) Counter(transform, namespace, name string) *Counter {
	return metricValueOf[Counter](&b.metrics, userMetricKey("sum_int64", transform, namespace, name))
}

// Distribution returns the bundle's distribution with this name.
func (b *Bundle) Distribution(transform, namespace, name string) *Distribution {
	return metricValueOf[Distribution](&b.metrics, userMetricKey("distribution_int64", transform, namespace, name))
}

// Gauge returns the bundle's gauge with this name.
func (b *Bundle) Gauge(transform, namespace, name string) *Gauge {
	return metricValueOf[Gauge](&b.metrics, userMetricKey("latest_int64", transform, namespace, name))
}

// monitoringInfos returns the measured values both as full MonitoringInfos, which every runner supports, and by short ID.
func (m *bundleMetrics) monitoringInfos() (infos []*pipepb.MonitoringInfo, data map[string][]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data = map[string][]byte{}
	for key, meter := range m.valuesByKey {
		payload := meter.payload()
		if payload == nil {
			continue
		}
		info := key.toMonitoringInfo()
		info.Payload = payload
		infos = append(infos, info)
		data[m.ids.id(key)] = payload
	}
	return infos, data
}
