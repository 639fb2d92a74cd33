package clickhouseio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/columnname"
)

// A table is the result of inspecting a ClickHouse table. It is immutable.
type table struct {
	quotedName  string
	inspectedAt time.Time
	// columns has the columns that a row may set.
	columns columnsByName
	// dateKeys has the positions of the Date columns in the key.
	dateKeys []int
	// ambiguousKeys has the key columns whose folded name is also that of another column.
	ambiguousKeys []string
	// version and deleted name the columns that the sink sets in a mirrored table.
	version, deleted string
	// settings has the settings of each insert, and hasTokens reports that the server accepts deduplication tokens.
	settings  map[string]string
	hasTokens bool
	// weakness is the reason why the table is not written exactly once, or "".
	weakness string
	// hazards has the reasons that apply only to rows that omit certain columns.
	hazards []hazard
	// windows is empty unless the guarantee depends on deduplication.
	windows []window
	// lifetimeRemedies has a statement for each table that forgets its tokens within minTokenLifetime.
	lifetimeRemedies []string
	// maxPartitions is the URL's limit on the partitions of an insert.
	maxPartitions int64
}

// insertSettings override the user's profile. Those that a server lacks are omitted.
var insertSettings = map[string]string{
	// An acknowledged insert must be in the table and its views.
	"async_insert": "0", "insert_distributed_sync": "1", "materialized_views_ignore_errors": "0",
	// A token covers numbered blocks, so every retry must form the same single block.
	"input_format_parallel_parsing": "0", "max_insert_block_size": "1048576", "max_insert_block_size_bytes": "0",
	"input_format_max_block_size_bytes": "0", "input_format_max_block_wait_ms": "0",
	"insert_deduplicate": "1", "deduplicate_insert": "enable", "deduplicate_blocks_in_dependent_materialized_views": "1",
	// A stored batch cannot be split, so a fixed limit would block it forever. See also insertWithinWindows.
	"max_partitions_per_insert_block": "0",
	// Invalid data must not be skipped or replaced.
	"input_format_skip_unknown_fields": "0", "input_format_json_ignore_unknown_keys_in_named_tuple": "0", "input_format_null_as_default": "0",
	"input_format_allow_errors_num": "0", "input_format_allow_errors_ratio": "0", "input_format_defaults_for_omitted_fields": "1",
	"date_time_input_format": "best_effort", "precise_float_parsing": "1",
}

// minWindow is the smallest deduplication window with which a table counts as exactly once.
const minWindow = 1000

// A tableInfo is a row of system.tables.
type tableInfo struct {
	Database, Name, Engine          string
	Definition                      string   `json:"engine_full"`
	SortingKey                      string   `json:"sorting_key"`
	PartitionKey                    string   `json:"partition_key"`
	ViewDatabases                   []string `json:"dependencies_database"`
	Views                           []string `json:"dependencies_table"`
	Statement                       string   `json:"create_table_query"`
	TargetDatabase                  string   `json:"target_database"` // only on recent servers
	Target                          string   `json:"target_table"`
	Query                           string   `json:"as_select"`
	UUID, ServerVersion, ServerZone string
}

func (t *tableInfo) serverIsAtLeast(year, month int) bool {
	var y, m int
	_, _ = fmt.Sscanf(t.ServerVersion, "%d.%d", &y, &m) // an unknown version counts as old
	return y > year || y == year && m >= month
}

// deduplicatesViews reports whether the server has version 24.7, before which deduplication in views could drop new rows.
func (t *tableInfo) deduplicatesViews() bool { return t.serverIsAtLeast(24, 7) }

var viewTarget = regexp.MustCompile(strings.ReplaceAll(`^CREATE MATERIALIZED VIEW NAME\.NAME TO NAME\.NAME `, "NAME", "(`[^`]+`|\\w+)"))

// target returns the table that stores the rows of a materialized view.
func (t *tableInfo) target() (database, name string) {
	if t.Target != "" {
		return t.TargetDatabase, t.Target
	}
	if m := viewTarget.FindStringSubmatch(t.Statement); m != nil {
		return strings.Trim(m[3], "`"), strings.Trim(m[4], "`")
	}
	if strings.Trim(t.UUID, "0-") == "" {
		return t.Database, ".inner." + t.Name
	}
	return t.Database, ".inner_id." + t.UUID
}

// A columnInfo is a row of system.columns.
type columnInfo struct {
	Name, Type     string
	DefaultKind    string `json:"default_kind"`
	Default        string `json:"default_expression"`
	InPartitionKey int    `json:"is_in_partition_key"`
	InSortingKey   int    `json:"is_in_sorting_key"`
}

// describe returns nil if the table does not exist or is invisible to the user. The database may be empty.
func describe(ctx context.Context, c *client, database, name string) (*tableInfo, error) {
	in := "currentDatabase()"
	if database != "" {
		in = quoteText(database)
	}
	rows, err := query[*tableInfo](ctx, c, "SELECT *, version() AS ServerVersion, timezone() AS ServerZone FROM system.tables WHERE database = "+in+" AND name = "+quoteText(name))
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	return rows[0], nil
}

func readColumns(ctx context.Context, c *client, info *tableInfo) ([]columnInfo, error) {
	return query[columnInfo](ctx, c, "SELECT * FROM system.columns WHERE database = "+quoteText(info.Database)+" AND table = "+quoteText(info.Name))
}

func readSettings(ctx context.Context, c *client, from string) (map[string]string, error) {
	rows, err := query[struct{ Name, Value string }](ctx, c, "SELECT name, value FROM "+from)
	settings := map[string]string{}
	for _, r := range rows {
		settings[r.Name] = r.Value
	}
	return settings, err
}

// inspect describes a table. The rules have the facts that apply to a whole row.
func inspect(ctx context.Context, c *client, name string, key []string, rowRules valueRules) (*table, error) {
	database, name, qualified := strings.Cut(name, ".")
	if !qualified {
		database, name = "", database
	}
	info, err := describe(ctx, c, database, name)
	if err != nil {
		return nil, fmt.Errorf("%w; check the URL and the credentials", err)
	} else if info == nil {
		return nil, errors.New("the table does not exist; create it, or grant the user INSERT and SELECT on it")
	}
	columns, err := readColumns(ctx, c, info)
	if err != nil {
		return nil, err
	}
	ranges, err := readTimeRanges(ctx, c, columns)
	if err != nil {
		return nil, err
	}
	supported, err := readSettings(ctx, c, "system.settings")
	if err != nil {
		return nil, err
	}
	t := &table{quotedName: quoteName(info.Database) + "." + quoteName(name), settings: maps.Clone(insertSettings), maxPartitions: math.MaxInt64}
	if _, t.hasTokens = supported["insert_deduplication_token"]; !t.hasTokens {
		t.settings["insert_deduplicate"] = "0" // the server would drop a new batch that equals an earlier one
	}
	if !info.deduplicatesViews() {
		t.settings["deduplicate_blocks_in_dependent_materialized_views"] = "0"
	}
	maps.DeleteFunc(t.settings, func(name, _ string) bool { _, ok := supported[name]; return !ok })
	throws := supported["throw_on_max_partitions_per_insert_block"]
	if u, err := url.Parse(c.url); err == nil && u.Query().Has("max_partitions_per_insert_block") {
		delete(t.settings, "max_partitions_per_insert_block")
		if limit, _ := strconv.ParseInt(supported["max_partitions_per_insert_block"], 10, 64); limit > 0 && throws != "0" {
			t.maxPartitions = limit
		}
	}
	key = keyColumns(columns, key)
	switch {
	case len(key) > 0:
		err = t.checkMirror(info, columns, key)
	case !t.hasTokens:
		t.weakness = "the server has no deduplication tokens, so a restart repeats rows; upgrade to ClickHouse 22.2 or later"
	default:
		rows := &flow{columns: columns}
		hasDefaults := slices.ContainsFunc(columns, func(c columnInfo) bool { return strings.Contains(c.Default, "(") })
		if info.PartitionKey != "" && hasDefaults || len(info.Views) > 0 {
			if rows.volatile, err = readVolatileFunctions(ctx, c); err != nil {
				return nil, err
			}
		}
		t.weakness, err = t.findWeakness(ctx, c, info, rows, 0)
		if t.weakness != "" {
			t.windows = nil
			t.hazards = nil
		} else if throws == "0" {
			t.settings["throw_on_max_partitions_per_insert_block"] = "1"
		}
	}
	columns = slices.DeleteFunc(columns, func(c columnInfo) bool { return !c.isWritable() || c.Name == t.version || c.Name == t.deleted })
	t.columns = indexColumns(columns, func(c columnInfo) converter {
		rules := rowRules
		rules.isKey = slices.Contains(key, c.Name)
		rules.zone = info.ServerZone
		rules.ranges = ranges
		return columnConverter(c.Type, rules.inside(c.Name))
	})
	for i, name := range key {
		if slices.ContainsFunc(columns, func(c columnInfo) bool { return c.Name != name && columnname.Fold(c.Name) == columnname.Fold(name) }) {
			t.ambiguousKeys = append(t.ambiguousKeys, name)
		}
		if c := t.columns[name]; c != nil && strings.Contains(c.Type, "Date") && !strings.Contains(c.Type, "DateTime") {
			t.dateKeys = append(t.dateKeys, i)
		}
	}
	t.inspectedAt = time.Now()
	return t, err
}

// keyColumns returns the names of the columns that the names in a key match. It keeps a name that matches none.
func keyColumns(columns []columnInfo, key []string) []string {
	writable := indexColumns(slices.DeleteFunc(slices.Clone(columns), func(c columnInfo) bool { return !c.isWritable() }), nil)
	names := slices.Clone(key)
	for i, name := range key {
		if c := writable.find(name); c != nil {
			names[i] = c.Name
		}
	}
	return names
}

// findWeakness returns the reason why a repeated insert may repeat rows in a table or its views, or "". It collects
// their windows, and the hazards that depend on the rows.
func (t *table) findWeakness(ctx context.Context, c *client, info *tableInfo, rows *flow, depth int) (string, error) {
	name := info.Database + "." + info.Name
	switch {
	case info.Engine == "Buffer" || info.Engine == "Memory":
		return fmt.Sprintf("%s has the engine %s, which repeats rows after a restart of the job, and loses them if the server crashes; write to a MergeTree table", name, info.Engine), nil
	case strings.HasSuffix(info.Engine, "MergeTree"):
		setting, weight := "non_replicated_deduplication_window", int64(1)
		if strings.HasPrefix(info.Engine, "Replicated") || strings.HasPrefix(info.Engine, "Shared") {
			setting = "replicated_deduplication_window"
		} else if info.serverIsAtLeast(26, 2) && !info.serverIsAtLeast(26, 7) {
			weight = 2 // these versions may store two hashes per part; see insert_deduplication_version
		}
		size, err := readTableSetting(ctx, c, info, setting)
		if err == nil && setting == "replicated_deduplication_window" {
			err = t.checkTokenLifetime(ctx, c, info)
		}
		if err != nil {
			return "", err
		}
		alter := fmt.Sprintf("ALTER TABLE %s.%s MODIFY SETTING %s = ", quoteName(info.Database), quoteName(info.Name), setting)
		if size < minWindow {
			return fmt.Sprintf("%s deduplicates only its last %d blocks, so a restart may repeat rows; run %s10000", name, size, alter), nil
		}
		for _, h := range rows.partitionHazards(info) {
			if len(h.omitted) == 0 {
				return h.weakness(), nil
			}
			t.hazards = append(t.hazards, h)
		}
		if i := slices.IndexFunc(t.windows, func(w window) bool { return w.alter == alter }); i >= 0 {
			t.windows[i].weight += weight
		} else {
			t.windows = append(t.windows, window{alter, size, weight, info.PartitionKey != "" && info.PartitionKey != "tuple()"})
		}
	case info.Engine != "Null":
		return fmt.Sprintf("%s has the engine %s, for which the sink cannot verify deduplication; write to a MergeTree table", name, info.Engine), nil
	}
	for i, viewName := range info.Views {
		if !info.deduplicatesViews() {
			return fmt.Sprintf("a repeated insert may repeat or miss rows in the materialized view %s; upgrade to ClickHouse 24.7 or later", viewName), nil
		}
		view, err := describe(ctx, c, info.ViewDatabases[i], viewName)
		var target *tableInfo
		if view != nil && depth < 20 {
			database, name := view.target()
			target, err = describe(ctx, c, database, name)
		}
		if err != nil {
			return "", err
		} else if target == nil {
			return fmt.Sprintf("the table of the materialized view %s cannot be inspected, so a restart may repeat rows there; grant the user SHOW TABLES on both", viewName), nil
		}
		target.Views, target.ViewDatabases = append(target.Views, view.Views...), append(target.ViewDatabases, view.ViewDatabases...)
		columns, err := readColumns(ctx, c, target)
		if err != nil {
			return "", err
		}
		viewRows := &flow{columns: columns, view: parseView(view, info, rows), volatile: rows.volatile}
		if weakness, err := t.findWeakness(ctx, c, target, viewRows, depth+1); weakness != "" || err != nil {
			return "in the materialized view " + viewName + ", " + weakness, err
		}
	}
	return "", nil
}

// replacingArguments matches the version and deletion columns of an engine, after the arguments for replication.
var replacingArguments = regexp.MustCompile("^\\w*ReplacingMergeTree\\((?:'[^']*', )*`?(\\w+)`?(?:, `?(\\w+)`?)?\\)")

// checkMirror finds the version and deletion columns, and checks that the table keeps exactly one row per key.
func (t *table) checkMirror(info *tableInfo, columns []columnInfo, key []string) error {
	remedy := "; create it with the columns version UInt64 and is_deleted UInt8, and ENGINE = ReplacingMergeTree(version, is_deleted) ORDER BY (" + strings.Join(key, ", ") + ")"
	arguments := replacingArguments.FindStringSubmatch(info.Definition)
	if arguments == nil {
		return fmt.Errorf("a mirrored table must be a ReplacingMergeTree with a version column%s", remedy)
	}
	t.version, t.deleted = arguments[1], cmp.Or(arguments[2], "is_deleted")
	for _, want := range [][2]string{{t.version, "UInt64"}, {t.deleted, "UInt8"}} {
		if !slices.ContainsFunc(columns, func(c columnInfo) bool { return [2]string{c.Name, c.Type} == want && c.isWritable() }) {
			return fmt.Errorf("a mirrored table needs the column %s %s%s", want[0], want[1], remedy)
		}
	}
	sorted := bareNames(info.SortingKey)
	for _, name := range key {
		if !slices.Contains(sorted, name) {
			return fmt.Errorf("ORDER BY (%s) lacks the key column %s, so different rows would replace each other%s", info.SortingKey, name, remedy)
		}
	}
	used := columnsIn(info.SortingKey+", "+info.PartitionKey, columns)
	for _, c := range columns {
		isUsed := c.InSortingKey+c.InPartitionKey > 0 || slices.Contains(used, c.Name)
		if isUsed && !slices.Contains(key, c.Name) {
			return fmt.Errorf("ORDER BY or PARTITION BY uses the column %s, which is not in the key, so a changed row would not replace the old one; order and partition the table by key columns only", c.Name)
		}
	}
	if len(info.Views) > 0 {
		t.weakness = fmt.Sprintf("the materialized view %s receives old versions, deletions and repeated rows as inserts; use a view that reads the table with FINAL", info.Views[0])
	} else if arguments[2] == "" {
		t.weakness = "the engine has no deletion column, so FINAL returns deleted rows; query with WHERE is_deleted = 0, or use ReplacingMergeTree(version, is_deleted) on ClickHouse 23.2 or later"
	}
	return nil
}

func (c columnInfo) isWritable() bool {
	return c.DefaultKind != "MATERIALIZED" && c.DefaultKind != "ALIAS"
}
