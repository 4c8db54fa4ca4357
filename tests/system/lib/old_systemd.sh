# Imitates the systemd of RHEL 8 (239) and RHEL 7 (219), which Debian does not have, by removing what they lack.

missing_in_239='FixedRandomDelay|LoadCredential|OnSuccess|ProcSubset|ProtectClock|ProtectHostname'
missing_in_239+='|ProtectKernelLogs|ProtectProc|RestartSteps|RestartMaxDelaySec'

# From src/core/load-fragment-gperf.gperf.m4 of RHEL 7's systemd, which is also built without seccomp.
missing_in_219="$missing_in_239|FileDescriptorName|KeyringMode|LockPersonality|LogLevelMax|MemoryDenyWriteExecute"
missing_in_219+='|MemoryHigh|MemoryMax|PrivateUsers|ProtectControlGroups|ProtectKernelModules|ProtectKernelTunables'
missing_in_219+='|ReadWritePaths|RemoveIPC|RestrictNamespaces|RestrictRealtime|RestrictSUIDSGID|SystemCall[A-Za-z]*'
missing_in_219+='|RestrictAddressFamilies|StartLimitIntervalSec|TriggerLimitBurst'

imitate_systemd() { # VERSION ROOT
    local units=("$2"/usr/lib/systemd/system/ecc*)
    case $1 in
        239) sed -Ei "/^($missing_in_239)=/d; /^Type=exec$/d" "${units[@]}" ;;
        219)
            sed -Ei "/^($missing_in_219)=/d; /^(Type=exec|ProtectSystem=strict)$/d" "${units[@]}"
            # Socket units in systemd 219 support neither limit.
            printf '[Unit]\nStartLimitIntervalSec=0\n[Socket]\nTriggerLimitBurst=0\n' \
                >>"$2/usr/lib/systemd/system/ecconfigd.socket"
            reject_option "$2" systemctl --value
            reject_option "$2" setsid --wait
            reject_option "$2" setpriv --init-groups
            rm "$2/usr/sbin/start-stop-daemon"
            ;;
        *) echo "error: cannot imitate systemd $1" >&2 && return 1 ;;
    esac
}

# Installs a wrapper earlier in the PATH.
reject_option() { # ROOT PROGRAM OPTION
    install /dev/stdin "$1/usr/sbin/$2" <<END
#!/bin/sh
case " \$* " in
    *" $3 "*) echo "$2: unrecognized option '$3'" >&2; exit 1 ;;
    " --help ") /usr/bin/$2 --help | grep -v -e $3 ;;
    *) exec /usr/bin/$2 "\$@" ;;
esac
END
}
