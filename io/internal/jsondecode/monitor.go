package jsondecode

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model/warning"
)

const (
	// A field is reported once it has been absent from this many records.
	boundedReportThreshold, unboundedReportThreshold = 100_000, 100
	// unboundedReportDelay is the time after which absent fields of a slow unbounded input are reported.
	unboundedReportDelay = 5 * time.Second
	// maxEarlyReports protects the log from a program that creates a monitor for each record.
	maxEarlyReports = 32
	// If every field seen so far is present but some nested struct has not yet occurred in any record, the monitor keeps
	// looking for that struct. It checks each of the first warmupRecords records, and then one in sampleEvery records.
	warmupRecords, sampleEvery = 1000, 256
	// maxKeys and maxKeyBytes bound the keys that a warning lists. maxObservedDepth bounds the cost of recursive types.
	maxKeys, maxKeyBytes, maxObservedDepth = 50, 60, 16
)

// The modes of a FieldMonitor.
const (
	observeAll int32 = iota
	observeSample
	observeNone
)

// A FieldMonitor logs a warning for each required struct field that no record contains, which usually means a
// misspelled tag. It warns once for each field. It is safe for concurrent use, and a nil FieldMonitor does nothing.
type FieldMonitor struct {
	decoder      *Decoder
	inputName    string
	bounded      bool
	samplingMode atomic.Int32

	mu                  sync.Mutex
	statsByType         map[reflect.Type]*structStats
	orderedStats        []*structStats // in order of first occurrence
	unseenStructCount   int            // number of struct types not yet seen in any record
	absentFieldCount    int            // number of fields not yet seen in any record or reported as absent
	uncheckedUnitCount  int            // number of fields with a Unix time that have had no value
	lacksExpectedField  bool           // the last record lacked a field that may have disappeared
	followUps           int
	recordCount         int
	reportAtRecordCount int    // record count at which absent fields are reported
	cancelTimer         func() // cancels the pending timed report; nil if there is none
}

type structStats struct {
	*Shape
	path         string
	fieldAbsent  []bool       // by field
	watches      []fieldWatch // by field
	observedKeys []string
	objectCount  int
}

// NewFieldMonitor returns a monitor for the records of d. Input names their origin in warnings, if it is not empty.
// For a bounded input, the caller must call Report at the end.
func (d *Decoder) NewFieldMonitor(input string, bounded bool) *FieldMonitor {
	if len(d.structTypes) == 0 {
		return nil
	}
	return &FieldMonitor{decoder: d, inputName: input, bounded: bounded, statsByType: map[reflect.Type]*structStats{}, unseenStructCount: len(d.structTypes)}
}

// Observe records the keys of b, which must be valid JSON. Warnings go to the logger of ctx.
func (m *FieldMonitor) Observe(ctx context.Context, b []byte) {
	if m == nil {
		return
	}
	if mode := m.samplingMode.Load(); mode == observeAll || mode == observeSample && rand.Uint32()%sampleEvery == 0 {
		m.observe(ctx, Trim(b))
	}
}

func (m *FieldMonitor) observe(ctx context.Context, b []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := len(m.orderedStats)
	m.lacksExpectedField = false
	m.visit(ctx, m.decoder.shape, "", b, 0)
	if len(m.orderedStats) > known {
		if m.reportAtRecordCount = m.recordCount + unboundedReportThreshold; m.bounded {
			m.reportAtRecordCount = m.recordCount + boundedReportThreshold
		} else if m.decoder.earlyWarningCount.Load() < maxEarlyReports {
			m.warnAboutLikelyTypos(ctx, m.orderedStats[known:])
		}
	}
	if m.recordCount++; m.recordCount >= m.reportAtRecordCount {
		m.warnAbsentFields(ctx)
	}
	if m.absentFieldCount > 0 && !m.bounded && m.cancelTimer == nil && m.decoder.earlyWarningCount.Load() < maxEarlyReports {
		m.decoder.earlyWarningCount.Add(1)
		// Also report after a timeout or when ctx is done, because the record threshold may never be reached.
		report := func() { m.Report(ctx) }
		timer, stop := time.AfterFunc(unboundedReportDelay, report), context.AfterFunc(ctx, report)
		m.cancelTimer = func() {
			if pending := timer.Stop(); stop() && pending {
				m.decoder.earlyWarningCount.Add(-1)
			}
		}
	}
	m.updateSamplingMode()
}

func (m *FieldMonitor) updateSamplingMode() {
	if m.absentFieldCount == 0 && m.cancelTimer != nil {
		m.cancelTimer()
		m.cancelTimer = nil
	}
	hasSeenAll := m.unseenStructCount == 0 && m.uncheckedUnitCount == 0
	switch {
	case m.absentFieldCount > 0 || m.lacksExpectedField:
		m.samplingMode.Store(observeAll)
	case hasSeenAll && m.bounded:
		m.samplingMode.Store(observeNone)
	case hasSeenAll || m.recordCount >= warmupRecords:
		m.samplingMode.Store(observeSample)
	default:
		m.samplingMode.Store(observeAll)
	}
}

func (m *FieldMonitor) visit(ctx context.Context, s *Shape, path string, b []byte, depth int) {
	switch {
	case depth > maxObservedDepth:
	case s.Kind == Struct && b[0] == '{':
		m.visitStruct(ctx, s, path, b, depth)
	case s.Elem != nil && (s.Elem.Kind == Struct || s.Elem.Elem != nil) && (b[0] == '{' || b[0] == '['):
		for _, value := range Members(b) {
			m.visit(ctx, s.Elem, path, value, depth+1)
		}
	}
}

func (m *FieldMonitor) visitStruct(ctx context.Context, s *Shape, path string, b []byte, depth int) {
	stats := m.statsByType[s.Type]
	if stats == nil {
		stats = &structStats{Shape: s, path: path, fieldAbsent: make([]bool, len(s.Fields))}
		m.statsByType[s.Type], m.orderedStats = stats, append(m.orderedStats, stats)
		m.unseenStructCount--
		for i, f := range s.Fields {
			stats.watches = append(stats.watches, m.newWatch(&s.Fields[i]))
			if !f.Optional {
				stats.fieldAbsent[i] = true
				m.absentFieldCount++
			}
		}
	}
	stats.objectCount++
	for i, member := range s.Match(b) {
		key := member.Key[:min(len(member.Key), maxKeyBytes)]
		if len(stats.observedKeys) < maxKeys && !slices.ContainsFunc(stats.observedKeys, func(k string) bool { return k == string(key) }) {
			stats.observedKeys = append(stats.observedKeys, string(key))
		}
		if i < 0 {
			continue
		}
		m.watchValue(ctx, stats, i, member.Value)
		if stats.fieldAbsent[i] {
			stats.fieldAbsent[i] = false
			m.absentFieldCount--
		}
		if f := &s.Fields[i]; f.Kind == Struct || f.Elem != nil {
			m.visit(ctx, f.Shape, path+f.Name+".", member.Value, depth+1)
		}
	}
	m.watchAbsences(ctx, stats)
}

// Report warns about the fields that have been absent so far.
func (m *FieldMonitor) Report(ctx context.Context) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.warnAbsentFields(ctx)
	m.updateSamplingMode()
}

func (m *FieldMonitor) warnAbsentFields(ctx context.Context) {
	for _, s := range m.orderedStats {
		for i, absent := range s.fieldAbsent {
			if absent {
				m.warnAbsentField(ctx, s, i)
			}
		}
	}
}

// warnAboutLikelyTypos warns, when struct types first occur, if an unused key resembles an absent field, or
// if no key is used at all. A short job could end before any later report.
func (m *FieldMonitor) warnAboutLikelyTypos(ctx context.Context, structs []*structStats) {
	for _, s := range structs {
		unused := slices.DeleteFunc(slices.Clone(s.observedKeys), func(key string) bool { return s.FindField([]byte(key)) >= 0 })
		noneUsed := len(unused) > 0 && len(unused) == len(s.observedKeys) && len(s.observedKeys) < maxKeys
		for i, absent := range s.fieldAbsent {
			if absent && (noneUsed || slices.ContainsFunc(unused, func(key string) bool { return areSimilarNames(key, s.Fields[i].Name) })) {
				m.decoder.earlyWarningCount.Add(1)
				m.warnAbsentField(ctx, s, i)
			}
		}
	}
}

var separatorRemover = strings.NewReplacer("_", "", "-", "")

// areSimilarNames reports whether two names differ by case, separators and at most one typing error.
func areSimilarNames(a, b string) bool {
	a, b = strings.ToLower(separatorRemover.Replace(a)), strings.ToLower(separatorRemover.Replace(b))
	if max(len(a), len(b)) < 4 {
		return a == b
	}
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}

func (m *FieldMonitor) warnAbsentField(ctx context.Context, s *structStats, field int) {
	s.fieldAbsent[field] = false
	m.absentFieldCount--
	f := s.Fields[field]
	m.report(ctx, warncode.ValueMissing, s, field).Warn("no JSON record so far contains this field, so it is zero; correct its json tag, or add omitempty to the tag if the field is optional",
		"field", s.path+f.Name, "go_field", fmt.Sprintf("%v.%s", s.Type, s.Type.FieldByIndex(f.Index).Name),
		"record_keys", strings.Join(s.observedKeys, ", "), "checked", s.objectCount)
}

// report counts a warning about a field, and returns the logger for its details.
func (m *FieldMonitor) report(ctx context.Context, code warning.Code, s *structStats, field int) *slog.Logger {
	log := code.Report(ctx, m.inputName, s.Type.String(), s.path, s.Fields[field].Name)
	if m.inputName == "" {
		return log
	}
	return log.With("input", m.inputName)
}
