package queries

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"unicode"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/queryable"
	"github.com/millrace/millrace/internal/runner/query"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// Publish exposes the latest result of each key as named queryable state: PCollection[KV[K, V]] -> nothing.
//
// The input may be a table, the output of an aggregation, or any other keyed collection. A key's latest result comes
// from the window that ends last. Within a window, the last pane wins; without panes, the element with the latest
// timestamp wins. A retraction removes the retracted result. A window becomes visible when it fires, so use an early
// trigger to query partial results.
//
// With sliding windows, the row of a key disappears when a later window ends without a result for that key.
// [ExpireAfter] changes that time, and makes the rows of other windows expire.
//
// The name may contain only letters, digits, '-', '_' and '.'. The transform's default name (see [model.Name]) is
// "Publish(name)". Queries represent keys as text, so the fields of a key must be exported.
//
// State: one value per key, kept until the value is retracted, even if its row has expired. If the input has
// retractions, the state holds all unretracted values of the key's last window.
func Publish[K comparable, V any](c model.PCollection[model.KV[K, V]], name string, opts ...model.Option) Table[K, V] {
	hash, err := coder.HashOf[K]()
	expiry, opts := model.PartRequests[expiryRequest](opts)
	d := model.Definition{
		Kind: "Publish", Class: model.Exchange, Inputs: []model.Input{c}, Err: err,
		Options: append([]model.Option{model.Name("Publish(" + name + ")")}, opts...),
	}
	if err == nil && c.Collection() != nil {
		var table engine.QueryableTableInfo
		table, d.Err = newPublication(c, name, reflect.TypeFor[K](), reflect.TypeFor[V]())
		d.Err = errors.Join(d.Err, setExpiry(&table, c.Collection(), expiry))
		d.Spec = queryable.NewQueryableTableExchange[K, V](&table, hash)
	}
	c.Pipeline().Add(d)
	return Table[K, V]{name}
}

func newPublication(c model.Input, name string, key, value reflect.Type) (engine.QueryableTableInfo, error) {
	keys, err := coder.ForKeyType(key)
	if err != nil {
		return engine.QueryableTableInfo{}, err
	}
	values, err := coder.ForType(value)
	if err != nil {
		err = fmt.Errorf("the value cannot be encoded: %w", err)
	}
	table := engine.QueryableTableInfo{Table: name, Keys: keys, Values: values, Compare: query.CompareFunc(key), Rank: query.SortKeyEncoder(key)}
	return table, errors.Join(err, checkName(c.Pipeline(), name), query.CheckKeyTextUnique(key), checkLastPaneIsComplete(c.Collection()))
}

func checkName(p *model.Pipeline, name string) error {
	isInvalid := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.", r)
	}
	if strings.Trim(name, ".") == "" || name[0] == '-' || strings.ContainsFunc(name, isInvalid) {
		return fmt.Errorf("invalid table name %q, which is used in URLs and commands; use letters and digits, optionally separated by -, _ or .", name)
	}
	for _, n := range p.Nodes() {
		if other := engine.QueryableTableInfoOf(n); other != nil && other.Table == name {
			return fmt.Errorf("the table published at %v is also named %q; rename one of them", n.Site, name)
		}
	}
	return nil
}

// checkLastPaneIsComplete returns an error if the last pane that arrives may not be the whole result of its window.
func checkLastPaneIsComplete(c *model.Collection) error {
	multiPane := c.Windowing.Several
	if multiPane == nil {
		return nil
	}
	if multiPane.Strategy.Panes != model.Accumulating {
		return fmt.Errorf("input may have several Discarding panes per window (%v, set at %v), so a query would return only the last partial result; set Panes to model.Accumulating there, or insert transforms.EachPane if you want the last pane", multiPane.Strategy, multiPane.Site)
	}
	for ; c.Windowing.Several == multiPane && len(c.Producer.Inputs) > 0; c = c.Producer.Inputs[0] {
		if n := c.Producer; n.Traits.Reorders {
			return fmt.Errorf("%s at %v may reorder panes, so a query could return a stale one; publish upstream of it, or set Panes to model.Retracting at %v", n.Name, n.Site, multiPane.Site)
		}
	}
	return nil
}
