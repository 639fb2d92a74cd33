package parquetio

import "github.com/parquet-go/parquet-go"

// maxSharedStrings is the maximum number of entries in a dictionary whose strings are shared between rows. The entries
// of a larger dictionary are seldom repeated.
const maxSharedStrings = 1 << 17

// dictionaryStringCache converts the values of a column to strings, and copies each dictionary entry only once. Entries are
// copied separately, so that a retained string does not keep the whole dictionary in memory.
type dictionaryStringCache struct {
	dictionary parquet.Dictionary
	entries    []string // by dictionary index; "" until first used
	// remainingIndexes has the dictionary indexes of the page's remaining non-null values.
	remainingIndexes   []int32
	pageUsesDictionary bool // the page uses the dictionary
	batchIndexes       [valuesPerBatch]int32
}

func (s *dictionaryStringCache) beginPage(page parquet.Page) {
	dictionary := page.Dictionary()
	if s.pageUsesDictionary = dictionary != nil && dictionary.Len() <= maxSharedStrings; !s.pageUsesDictionary {
		return
	}
	if s.dictionary != dictionary {
		s.dictionary, s.entries = dictionary, make([]string, dictionary.Len())
	}
	data := page.Data()
	s.remainingIndexes = data.Int32()
}

// loadBatchIndexes finds the dictionary indexes of the page's next values.
func (s *dictionaryStringCache) loadBatchIndexes(values []parquet.Value) {
	for i := 0; s.pageUsesDictionary && i < len(values); i++ {
		if !values[i].IsNull() {
			s.batchIndexes[i], s.remainingIndexes = s.remainingIndexes[0], s.remainingIndexes[1:]
		}
	}
}

// stringOf converts v, which is the i'th value of the batch.
func (s *dictionaryStringCache) stringOf(i int, v *parquet.Value) string {
	if !s.pageUsesDictionary {
		return string(v.ByteArray())
	}
	entry := &s.entries[s.batchIndexes[i]]
	if *entry == "" {
		*entry = string(v.ByteArray())
	}
	return *entry
}
