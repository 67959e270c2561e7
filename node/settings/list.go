package settings

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"mainstem/internal/cors"
	"mainstem/internal/tracing"
	"mainstem/node/deliver"
	"mainstem/stream"
)

// list accepts elements that are separated by commas. kind is the format of an element.
func list[T any](field *[]T, kind string, parse func(string) (T, error)) value {
	return value{kind: kind + ",…", list: true, set: func(s string) error {
		var elements []T
		for part := range strings.SplitSeq(s, ",") {
			part = strings.TrimSpace(part)
			if part == "" { // The list is empty, or a template has added a comma.
				continue
			}
			element, err := parse(part)
			if err != nil {
				return err
			}
			elements = append(elements, element)
		}
		*field = elements
		return nil
	}}
}

// choices accepts several of a few words.
func choices(field *[]string, words ...string) value {
	var elements []string
	v := list(&elements, strings.Join(words, "|"), oneOf(words))
	parse := v.set
	v.set = func(s string) error {
		if err := parse(s); err != nil {
			return err
		}
		for i, e := range elements {
			if slices.Contains(elements[:i], e) {
				return fmt.Errorf("%q occurs twice", e)
			}
		}
		*field = elements
		return nil
	}
	return v
}

// addresses accepts addresses to which the node can connect.
func addresses(field *[]string) value {
	return list(field, "HOST:PORT", func(s string) (string, error) {
		if err := CheckAddress(s); err != nil {
			return "", err
		}
		if host, port, _ := net.SplitHostPort(s); host == "" || port == "0" {
			return "", fmt.Errorf("%q has no host or no port", s)
		}
		return s, nil
	})
}

func entryIDs(field *[]stream.EntryID) value { return list(field, "ENTRY", stream.ParseEntryID) }

// origins accepts the entries of httpapi.Config.CORSOrigins.
func origins(field *[]string) value {
	v := list(field, "ORIGIN", func(s string) (string, error) { return s, new(cors.Origins).Add(s) })
	parse := v.set
	v.set = func(s string) error {
		err := parse(s)
		if err == nil && *field == nil {
			*field = []string{} // nil would select the default.
		}
		return err
	}
	return v
}

// prefixes accepts IP addresses and ranges.
func prefixes(field *[]netip.Prefix) value {
	return list(field, "CIDR", func(s string) (netip.Prefix, error) {
		if prefix, err := netip.ParsePrefix(s); err == nil {
			return prefix.Masked(), nil
		}
		addr, err := netip.ParseAddr(s)
		if err != nil {
			return netip.Prefix{}, fmt.Errorf("%q is neither an IP address nor a range such as 10.0.0.0/24", s)
		}
		addr = addr.Unmap()
		return netip.PrefixFrom(addr, addr.BitLen()), nil
	})
}

// webhookTargets accepts hosts, hosts with a port, and networks.
func webhookTargets(field *deliver.AllowList) value {
	return list((*[]deliver.Target)(field), "TARGET", deliver.ParseTarget)
}

func headerNames(field *[]string) value { return list(field, "HEADER", parseHeaderName) }

func parseHeaderName(s string) (string, error) {
	if !httpguts.ValidHeaderFieldName(s) {
		return "", fmt.Errorf("%q is not the name of a header", s)
	}
	return s, nil
}

// headers accepts headers as NAME=VALUE. Its error does not contain the text, because headers can
// be secret.
func headers(field *[]string) value {
	return list(field, "NAME=VALUE", func(s string) (string, error) {
		_, _, err := tracing.ParseHeader(s)
		return s, err
	})
}
