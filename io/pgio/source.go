package pgio

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/jackc/pglogrepl"

	"github.com/millrace/millrace/io/internal/rowvar"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A capture holds the options and state of a change data capture source that do not depend on the row type.
type capture struct {
	Options
	fields    []field
	configErr error
	// checkTypes and followsServer are CheckTypes and MayBeDropped of [TextColumns].
	checkTypes    func(context.Context, []string) error
	followsServer bool
	// storesRows is set if the changes feed upserts, which can compare a new snapshot with its state; see reread.go.
	storesRows bool
	// shardsByKeyHash is set if Change.KeyHash selects the state shard of a row.
	shardsByKeyHash bool
	// sharesSlot is set for a table of a shared slot.
	sharesSlot bool
	// newRow returns the variable of a decoder. It is newSharedRow for a table of [SharedTable], and otherwise rowvar.New.
	newRow func() rowvar.Variable
	// checkTexts is TextColumns.Check.
	checkTexts func([]sql.NullString) error
	// newParser is nil unless rows are parsed as they arrive; see parsed.go.
	newParser func() parseFunc
	*slotUse
}

// A slotUse is this process's use of a replication slot.
type slotUse struct {
	// streamConfirmation belongs to this process's replication connection. It is nil if there is no such connection.
	// While that connection holds the replication slot, no other connection can confirm an LSN.
	streamConfirmation atomic.Pointer[confirmation]
	activeReaders      atomic.Int32   // readers that have started and are not closed
	hasConnected       atomic.Bool    // a connection has succeeded
	temporary          *temporarySlot // nil if the slot is permanent
}

// A confirmation is the LSN that a replication connection confirms to the server.
type confirmation struct {
	lsn         atomic.Uint64 // never 0, which pglogrepl would replace with the write position
	serverStart string        // the run of the connection's server
}

// advance confirms the LSN of p, unless p may belong to another history. The last checkpoint before a reread can
// complete after it, and its LSN can be beyond the WAL of a restored or replaced server, which accepts any LSN.
func (c *confirmation) advance(p position) {
	if p.ServerStart != "" && p.ServerStart != c.serverStart {
		return
	}
	c.lsn.Store(max(c.lsn.Load(), uint64(markedLSN(p.LSN))))
}

var (
	slotNamePattern  = regexp.MustCompile(`^[a-z0-9_]{1,63}$`)
	invalidSlotChars = regexp.MustCompile(`[^a-z0-9_]+`)
)

func newCapture[T any](o Options) *capture {
	return newTableCapture(o, reflect.TypeFor[T](), rowvar.New[T])
}

func newTableCapture(o Options, rowType reflect.Type, newRow func() rowvar.Variable) *capture {
	c := newSlotCapture(o)
	c.newRow = newRow
	fields, err := fieldsOf(rowType)
	c.fields, c.configErr = fields, cmp.Or(c.configErr, err)
	if o.URL == "" || o.Table == "" {
		c.configErr = errors.New("pgio: Options.URL and Options.Table are required")
	}
	return c
}

// newSlotCapture returns a capture without fields.
func newSlotCapture(o Options) *capture {
	o.Slot = cmp.Or(o.Slot, "millrace_"+strings.Trim(invalidSlotChars.ReplaceAllString(strings.ToLower(o.Table), "_"), "_"))
	o.Publication = cmp.Or(o.Publication, o.Slot)
	o.SnapshotConnections = cmp.Or(o.SnapshotConnections, 2)
	o.WarnRetainedBytes = cmp.Or(o.WarnRetainedBytes, 1<<30)
	c := &capture{Options: o, slotUse: new(slotUse)}
	switch {
	case !slotNamePattern.MatchString(o.Slot):
		c.configErr = fmt.Errorf("pgio: invalid slot name %q; set Options.Slot to at most 63 lowercase letters, digits and underscores", o.Slot)
	case o.SnapshotConnections < 0 || o.WarnRetainedBytes < 0:
		c.configErr = errors.New("pgio: Options.SnapshotConnections and Options.WarnRetainedBytes must not be negative")
	}
	return c
}

func (c *capture) Bounded() bool   { return false }
func (c *capture) Validate() error { return c.configErr }

// Describe omits the server, whose address may change. The position identifies the cluster instead.
func (c *capture) Describe() string {
	return fmt.Sprintf("PostgreSQL table %s, slot %s", c.Table, c.Slot)
}

func (c *capture) wrapError(err error) error {
	if err == nil {
		return nil
	}
	if c.Table == "" {
		return fmt.Errorf("pgio: slot %s: %w", c.Slot, err)
	}
	return fmt.Errorf("pgio: table %s, slot %s: %w", c.Table, c.Slot, err)
}

// nameSharedTable adds the table's name to an error of a shared slot, whose wrapError names only the slot.
func (c *capture) nameSharedTable(err error) error {
	if err == nil || !c.sharesSlot {
		return err
	}
	return &tableError{c, err}
}

// A position is the stored form of a reader's progress.
type position struct {
	Cluster string `json:"cluster"` // system identifier
	Table   uint32 `json:"table"`   // OID
	// The reader has read all transactions whose commit record starts before LSN. Skip is the number of changes that it
	// has read from the transaction whose commit record starts at LSN.
	LSN  pglogrepl.LSN   `json:"lsn"`
	Skip int64           `json:"skip,omitempty"`
	Time model.Timestamp `json:"time"` // watermark, and lower bound of later event times

	Streaming bool   `json:"streaming,omitempty"` // the snapshot is complete
	Last      string `json:"last,omitempty"`      // key of the last snapshot row; see appendKey
	File      string `json:"file,omitempty"`      // see tableFile
	// Ranges lists the key ranges of the initial snapshot in key order, which is also the order of their MVCC snapshots.
	// The list is discarded once the stream reaches the LSN in the Until field, because none of those snapshots includes
	// a later transaction.
	Ranges []keyRange    `json:"ranges,omitempty"`
	Until  pglogrepl.LSN `json:"until,omitempty"`

	// Older positions lack the following fields. A reader fills them in from the server.
	Catalog     *catalogVersion `json:"catalog,omitempty"`
	Timeline    int32           `json:"timeline,omitempty"`
	Commit      commit          `json:"commit,omitzero"`        // the last one that was read
	ServerStart string          `json:"server_start,omitempty"` // the run of the server whose history is known to include LSN
	Key         string          `json:"key,omitempty"`          // the table.keyOrder of Last and Ranges

	// HashesGoKeys is set if Change.KeyHash is the hash of the key function's result instead of the key's text. Two texts
	// of one key, such as 1.0 and 1.00, then share a state shard, which keeps their changes in order. The field never
	// changes, because it determines the shards of the stored rows.
	HashesGoKeys bool `json:"hashes_go_keys,omitempty"`

	// RereadAt, if not 0, is the LSN at which the stream stops and the table is read again.
	RereadAt  pglogrepl.LSN `json:"reread_at,omitempty"`
	Rereading bool          `json:"rereading,omitempty"` // the unfinished snapshot is a reread
	Reread    string        `json:"reread,omitempty"`    // the last Options.Reread that was applied

	// Location is the table's database and schema. Older positions lack it.
	Location string `json:"location,omitempty"`
	// OwnSlot is the slot through which the table alone was last read. Older positions lack it.
	OwnSlot string `json:"own_slot,omitempty"`
}

// forAnotherTable returns the fields of p that describe its slot.
func (p position) forAnotherTable() position {
	return position{Cluster: p.Cluster, LSN: p.LSN, Time: p.Time, Streaming: p.Streaming, Reread: p.Reread}
}

func (p position) toSplit() source.Split {
	b, _ := json.Marshal(p) // cannot fail for these field types
	return source.Split{ID: "slot", Position: b}
}

func parsePosition(s source.Split) (p position, err error) {
	if err := json.Unmarshal(s.Position, &p); err != nil || p.LSN == 0 {
		return p, fmt.Errorf("invalid position %q", s.Position)
	}
	return p, nil
}

// createSplit creates the publication and the table's own slot if they are missing.
func (c *capture) createSplit(ctx context.Context, hashesGoKeys bool) ([]source.Split, error) {
	positions, err := c.createPublicationAndSlot(ctx, nil, c)
	if err != nil {
		return nil, c.wrapError(c.failOnDoubt(err))
	}
	p := positions[0]
	p.HashesGoKeys = hashesGoKeys
	return []source.Split{p.toSplit()}, nil
}

func (c *capture) Acknowledges() bool { return true }

// Replayable implements [source.Replayable]: the slot retains all changes after the last confirmed LSN.
func (c *capture) Replayable() bool { return true }

// ReadSideEffects implements [source.SideEffecting]. It describes what reading changes on the server.
func (c *capture) ReadSideEffects() string {
	return "reading occupies the replication slot, which admits one reader, and may create the slot and the publication"
}

// Acknowledge confirms a checkpointed LSN to the replication slot. It is the only function that decides how far the
// slot advances.
func (c *capture) Acknowledge(ctx context.Context, left []source.Split) error {
	for _, s := range left {
		p, err := parsePosition(s)
		if err != nil {
			return c.wrapError(err)
		}
		if stream := c.streamConfirmation.Load(); stream != nil {
			stream.advance(p)
		} else if p.Streaming && c.activeReaders.Load() == 0 { // if a reader is reconnecting, a later checkpoint advances the slot instead
			return c.wrapError(c.advanceSlot(ctx, p))
		}
	}
	return nil
}

// openSplit returns a reader of the table's own slot.
func (c *capture) openSplit(ctx context.Context, split source.Split) (*reader, error) {
	p, err := parsePosition(split)
	if err != nil {
		return nil, c.wrapError(err)
	}
	p.OwnSlot = c.Slot
	if c.rereadIsRequested(p) {
		c.rereadNow(ctx, &p, rereadRequested)
	}
	return &reader{capture: c, pos: p, completeAt: p.LSN, wake: func() {}}, nil
}
