# Reports the progress of the tests to transfers.py, which answers when they may continue.

proc tell_transfers {event {text ""}} {
    if {![info exists ::transfers]} {
        set ::transfers [socket 127.0.0.1 $::env(TRANSFERS_PORT)]
    }
    puts $::transfers "$event [string map {\n { } \r { }} $text]"
    flush $::transfers
    if {[gets $::transfers] ne "ok"} {error "a leadership transfer has failed"}
}

proc with_transfers {code} {
    tell_transfers begin $code
    try {uplevel 2 $code} finally {tell_transfers end}
}

foreach wait {wait_for_blocked_client wait_for_blocked_clients_count} {
    trace add execution $wait leave {apply {args {tell_transfers blocked}}}
}
