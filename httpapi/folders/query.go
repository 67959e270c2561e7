package folders

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"mainstem/httpapi/problem"
	"mainstem/stream"
)

const (
	listLimitStd = 100
	listLimitMax = 1000
	// listScanMax limits the streams that are read for one page, because streams that the client
	// cannot read are not part of the page.
	listScanMax = 10_000
)

// listQuery is the query of a listing.
type listQuery struct {
	prefix      string
	after       stream.Name
	limit       int
	folders     bool // delimiter=/
	actions     bool
	labels      []labelFilter
	openLabel   string // closed_or_label: the key that an open stream must have
	forkedFrom  stream.Name
	source      uint64      // incarnation of forkedFrom; an erased stream can have had the same name
	name        stream.Name // selects the details of one stream
	live, usage bool
	eraseID     *uint64 // selects the status of an erase
	blocks      bool    // selects the blocks of folders
	afterBlock  *stream.Digest
}

// parseListQuery ignores unknown parameters.
func (a *API) parseListQuery(r *http.Request) (q listQuery, err error) {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return q, problem.Invalid("the query", "has an invalid escape sequence", "write a percent sign as %25")
	}
	for _, name := range []string{
		"prefix", "after", "limit", "delimiter", "actions", "forked_from", "name", "live", "usage", "erase_id",
		"without_label", "closed_or_label", "blocks",
	} {
		if len(values[name]) > 1 {
			return q, problem.Invalid("the parameter "+name, "is repeated", "send it once")
		}
	}
	if values.Has("blocks") {
		return parseBlocksQuery(values)
	}
	if q.prefix, err = stream.ParseNamePrefix(values.Get("prefix")); err != nil {
		return q, err
	}
	if q.after, err = parsePosition(a.Secret(), values.Get("after")); err != nil {
		return q, err
	}
	if err = q.parseMode(values); err == nil {
		err = q.parseSelection(values)
	}
	return q, err
}

// parseBlocksQuery rejects all filters of streams, because a proxy may have permitted the request because of them.
func parseBlocksQuery(values url.Values) (q listQuery, err error) {
	for name := range values {
		if !slices.Contains([]string{"blocks", "after", "limit", "token"}, name) {
			return q, problem.Invalid("the parameter blocks", "is combined with another parameter", "add only limit and after")
		}
	}
	if q.blocks, err = parseSwitch(values, "blocks"); err != nil {
		return q, err
	}
	if q.afterBlock, err = parseBlockPosition(values.Get("after")); err != nil {
		return q, err
	}
	q.limit, err = parseLimit(values, listLimitStd, listLimitMax)
	return q, err
}

// parseMode parses the parameters that select another response than a page, and the limit.
func (q *listQuery) parseMode(values url.Values) (err error) {
	if q.live = values.Has("live"); q.live && values.Get("live") != "sse" {
		return problem.Invalid("the parameter live", "is not sse", "use live=sse or omit it")
	}
	if q.usage, err = parseSwitch(values, "usage"); err != nil {
		return err
	}
	for _, excluded := range [][]string{
		{"live", "usage", "erase_id", "name", "after", "forked_from"},
		{"usage", "erase_id", "name", "delimiter", "forked_from"},
		{"label", "usage", "erase_id", "name"},
		{"without_label", "usage", "erase_id", "name"},
		{"closed_or_label", "usage", "erase_id", "name"},
		{"erase_id", "prefix", "name"}, // A proxy may have permitted the request because of them.
	} {
		if i := slices.IndexFunc(excluded[1:], values.Has); i >= 0 && values.Has(excluded[0]) {
			return problem.Invalid("the parameter "+excluded[0], "is combined with "+excluded[1+i], "send only one of them")
		}
	}
	switch {
	case values.Has("erase_id"):
		q.eraseID = new(uint64)
		*q.eraseID, err = parseEraseID(values.Get("erase_id"))
	case q.live:
		q.limit, err = parseLimit(values, listScanMax, listScanMax)
	case q.usage:
		q.limit, err = parseLimit(values, listLimitMax, listLimitMax)
	default:
		q.limit, err = parseLimit(values, listLimitStd, listLimitMax)
	}
	return err
}

// parseSelection parses the parameters that select the entries and their fields.
func (q *listQuery) parseSelection(values url.Values) (err error) {
	if q.folders = values.Has("delimiter"); q.folders && values.Get("delimiter") != "/" {
		return problem.Invalid("the parameter delimiter", "is not a slash", "use delimiter=/ or omit it")
	}
	if q.actions, err = parseSwitch(values, "actions"); err != nil {
		return err
	}
	if q.labels, err = parseLabelFilters(values["label"]); err != nil {
		return err
	}
	if values.Has("without_label") {
		key := values.Get("without_label")
		if !stream.IsLabelKey(key) {
			return problem.Invalid("the parameter without_label", "is no valid key", stream.LabelKeyRule)
		}
		q.labels = append(q.labels, labelFilter{key: key, lacks: true})
	}
	q.openLabel = values.Get("closed_or_label")
	if values.Has("closed_or_label") && !stream.IsLabelKey(q.openLabel) {
		return problem.Invalid("the parameter closed_or_label", "is no valid key", stream.LabelKeyRule)
	}
	isFolder := q.after != "" && q.after == q.folderOf(q.after)
	// An encrypted position is always that of a stream; see scan.
	if isFolder && !strings.HasPrefix(values.Get("after"), encryptedPrefix) {
		q.after += afterAllNames
	}
	if values.Has("name") && values.Has("prefix") { // A proxy may have permitted the request because of the prefix.
		return problem.Invalid("the parameter name", "is combined with prefix", "send only one of them")
	}
	if values.Has("forked_from") {
		q.forkedFrom, err = stream.ParseName(values.Get("forked_from"))
	}
	if err == nil && values.Has("name") {
		q.name, err = stream.ParseName(values.Get("name"))
	}
	return err
}

func parseLimit(values url.Values, standard, most int) (int, error) {
	if !values.Has("limit") {
		return standard, nil
	}
	n, ok := stream.ParseInteger(values.Get("limit"))
	if !ok || n < 1 || n > uint64(most) {
		return 0, problem.Invalid("the parameter limit",
			"is not a number from 1 to "+strconv.Itoa(most), "omit it for "+strconv.Itoa(standard))
	}
	return int(n), nil
}

// parseSwitch parses a parameter that is missing or true.
func parseSwitch(values url.Values, name string) (bool, error) {
	if values.Has(name) && values.Get(name) != "true" {
		return false, problem.Invalid("the parameter "+name, "is not true", "use "+name+"=true or omit it")
	}
	return values.Has(name), nil
}

// parseEraseID returns 0 for the last erase.
func parseEraseID(text string) (uint64, error) {
	id, ok := stream.ParseInteger(text)
	if text != "last" && (!ok || id == 0) {
		return 0, problem.Invalid("the parameter erase_id", "is not an ID", "send the erase_id of a deletion, or last")
	}
	return id, nil
}

// afterAllNames is greater than each byte of a name.
const afterAllNames = "\x7f"

// folderOf returns the name up to the first slash after the prefix, or "" if the stream is listed itself.
func (q listQuery) folderOf(name stream.Name) stream.Name {
	rest, ok := strings.CutPrefix(string(name), q.prefix)
	if slash := strings.IndexByte(rest, '/'); ok && q.folders && slash >= 0 {
		return name[:len(q.prefix)+slash+1]
	}
	return ""
}
