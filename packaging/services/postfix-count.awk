# Adds the new lines of Postfix's log to the counters in the file `saved`, and prints the next content of that file:
# a line "log SOURCE POSITION", and then the output of ECCFG_METRICS. Lines that begin with _ are only for the next run.
#
# For a log file, `position` and `size` are byte offsets. For the journal, `position` is a cursor.

BEGIN {
    srand()
    counter["epoch"] = srand() "-" source
    while ((getline < saved) > 0) {
        if ($1 == "_recipients") recipients[$2] = $3 + 0
        else if ($1 == "_log_name") own_names[$2]
        else counter[$1] = $2
    }
    split(log_names, names, " ")
    for (i in names) own_names[names[i]]
    split("delivered deferred failed unaccounted", outcomes, " ")
    for (i in outcomes) counter[outcomes[i]] += counter["_" outcomes[i]]
}

function is_own(line,    name) {
    for (name in own_names) if (index(line, name "/") == 1) return 1
    return 0
}

# Remembers the most frequent reply for a gate, without the addresses that would make each one unique.
function quote(gate, reply) {
    gsub(/[^ <>(=]+@/, "*@", reply)
    if (++frequency[gate, reply] > frequency[gate, typical[gate]]) typical[gate] = reply
}

# The part of the line that follows a pattern, without the envelope and without parentheses around it.
function after(pattern,    rest) {
    rest = match(text, pattern) ? substr(text, RSTART + RLENGTH) : text
    sub(/; from=<.*/, "", rest)
    return rest ~ /^\(.*\)$/ ? substr(rest, 2, length(rest) - 2) : rest
}

# Why a rule has rejected, held or discarded a message. A check of the content logs that content, which is private.
function reason(    words, rest) {
    split(text, words, " ")
    if (words[3] !~ /^(header|body)$/) return after("\\]: ")
    rest = text
    if (!sub(/.* helo=<[^>]*>: /, ": ", rest)) rest = ""
    return words[2] " " words[3] "_checks" rest
}

function receive() {
    if (!(id in received)) counter["received"]++
    received[id]
}

# Each message counts once, like in the queue, so that a mailing list does not outweigh all other mail. Its recipients
# share that one, so that a dead address does not hide the failure of the rest.
function settle(message,    i, total) {
    total = attempts[message] > recipients[message] ? attempts[message] : recipients[message]
    for (i in outcomes) {
        if (total) counter[outcomes[i]] += results[message, outcomes[i]] / total
        delete results[message, outcomes[i]]
    }
    attempts[message] = 0
}

function forget() {
    settle(id)
    delete attempts[id]
    delete recipients[id]
    delete received[id]
    delete ignored[id]
}

function take_back() {
    if (id in received) counter["received"]--
    delete received[id]
}

function reject() {
    counter["rejected"]++
    refused[process]
}

source == "journal" && /^-- cursor: / {
    position = $3
    next
}

source != "journal" {
    # A line without its newline is still being written.
    if (position + length($0) + 1 > size + 0) next
    position += length($0) + 1
}

# Clients choose parts of a line, such as addresses, so each pattern starts at the program's name.
match($0, / [^ ]+\[[0-9]+\]: /) && is_own(substr($0, RSTART + 1)) {
    process = substr($0, RSTART + 1, RLENGTH - 3)
    text = substr($0, RSTART + RLENGTH)
    id = substr(text, 1, index(text, ":") - 1)
    # Postfix soon reuses a short queue ID.
    if (text ~ /^[0-9A-Za-z]+: (client|uid)=|^[0-9A-Za-z]+: removed$/) forget()
    if (text ~ /^[0-9A-Za-z]+: client=/) session[id] = process
    if (id in ignored || text ~ /^[0-9A-Za-z]+: (message-id=<eccfg-probe\.|from=<double-bounce@)/) {
        # The mail of a probe command, and Postfix's notices about errors, would hide that a node gets no other.
        take_back()
        ignored[id]
    } else if (text ~ /^[0-9A-Za-z]+: message-id=/) {
        receive()
    } else if (text ~ /^[0-9A-Za-z]+: (milter-)?reject: /) {
        # The content is rejected by another program, after the message has been logged.
        if (process ~ /\/cleanup\[/) {
            take_back()
            refused[session[id]]
        }
        reject()
        if (text !~ /; from=<> / && !index(text, " helo=<" host ">")) quote("rejected", reason())
    } else if (text ~ /^[0-9A-Za-z]+: (milter-)?discard: /) {
        if (id == "NOQUEUE") discarding[process]
        else receive()
        quote("unaccounted", reason())
    } else if (text ~ /^[0-9A-Za-z]+: client=/ && process in discarding) {
        # This is the last line about a message that is discarded for its envelope.
        receive()
        delete discarding[process]
    } else if (text ~ /^[0-9A-Za-z]+: (milter-)?hold: /) {
        quote("backlog", reason())
    } else if (text ~ /^warning: (Connection|Message delivery request|Recipient address) [a-z]+ limit exceeded/) {
        reject()
        quote("rejected", substr(text, 10, index(substr(text, 10), ":") - 1))
    } else if (text ~ /^warning: [^ ]+ SASL [^ ]+ authentication failed/) {
        reject()
        sub(/, sasl_username=.*/, "", text)
        quote("rejected", after("\\]: "))
    } else if (text ~ /^SSL_accept error /) {
        reject()
        quote("rejected", "TLS handshake failed")
    } else if (text ~ /^disconnect from /) {
        # Postfix logs some refusals only in the session's statistics, such as STARTTLS without a key, or a
        # message that it cannot queue.
        if (!(process in refused) && match(text, / ((starttls|auth)=0|(mail|data|bdat)=[0-9]+)\/[0-9]+/)) {
            split(substr(text, RSTART + 1, RLENGTH - 1), statistic, /[=\/]/)
            counter["rejected"] += statistic[3] - statistic[2]
            quote("rejected", "the command " toupper(statistic[1]) " has failed")
        }
        delete refused[process]
        delete discarding[process]
    } else if (text ~ /^[0-9A-Za-z]+: from=<[^>]*>, status=expired/) {
        # These are the recipients that have just been deferred for the last time.
        results[id, "failed"] += results[id, "deferred"]
        results[id, "deferred"] = 0
    } else if (text ~ /^[0-9A-Za-z]+: to=</ && match(text, /, dsn=[0-9.]+, status=(sent|deferred|bounced) /)) {
        status = substr(text, RSTART, RLENGTH)
        gate = status ~ /deferred/ ? "deferred" : status ~ /bounced/ ? "failed" : "delivered"
        # This transport claims to have sent the mail.
        if (gate == "delivered" && process ~ /\/discard\[/) gate = "unaccounted"
        if (gate != "delivered") quote(gate, after("status=[a-z]+ "))
        attempts[id]++
        results[id, gate]++
    } else if (text ~ /^[0-9A-Za-z]+: from=</ && match(text, /, nrcpt=[0-9]+ \(queue active\)$/)) {
        settle(id)
        recipients[id] = substr(text, RSTART + 8) + 0
    }
}

END {
    printf "log %s %s\n", source, source == "journal" ? position : sprintf("%.0f", position)
    print "epoch", counter["epoch"]
    for (id in attempts) settle(id)
    count = split("received rejected delivered deferred failed", names, " ")
    for (i = 1; i <= count; i++) {
        whole = int(counter[names[i]] + 0.0001)
        printf "%s %.0f\n", names[i], whole
        fractions = fractions sprintf("_%s %.6f\n", names[i], counter[names[i]] - whole)
    }
    printf "%s", fractions
    # A process that outlives a reload still logs under its old name.
    for (name in own_names) print "_log_name", name
    for (id in recipients) if (recipients[id] > 1 && kept++ < 10000) print "_recipients", id, recipients[id]
    for (gate in typical) if (typical[gate] != "") print gate "_reply", substr(typical[gate], 1, 200)
}
