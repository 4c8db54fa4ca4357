# packaging/build fills the build root, and defines package_version, glibc, level and scripts.

# rpm 4.11 of RHEL 7 cannot read zstd payloads, and hosts in FIPS mode reject MD5 file digests.
%define _binary_payload w%{level}.gzdio
%define _binary_filedigest_algorithm 8

%define _build_id_links none
%define _buildhost localhost
%define use_source_date_epoch_as_buildtime 1
%define clamp_mtime_to_source_date_epoch 1

Name: ecconfigd
Version: %{package_version}
Release: 1
Summary: Configuration server for a Momentum mail cluster
License: Apache-2.0
AutoReqProv: no
Requires: glibc >= %{glibc}
Requires(pre): shadow-utils
# chkconfig owns the link /etc/init.d, and `systemctl enable` calls it for a unit that has an init script.
Requires(pre): chkconfig
Requires: chkconfig
Requires(post): systemd
Requires: systemd
Requires: procps-ng
Requires: util-linux
# Only for the demo. rpm 4.11 has no weak dependencies, and ignores this tag in a built package.
Suggests: python3

%description
ecconfigd stores each subcluster's configuration in a git repository and
serves it over TLS on port 2027. Every change has an author and a revision
number. The package also includes eccfg, which keeps a node up to date.

%pre -f %{scripts}/pre

%post -f %{scripts}/post

%preun -f %{scripts}/preun

%postun -f %{scripts}/postun


%files
%defattr(-,root,root,-)
/usr/bin/*
/usr/lib/ecconfigd
/usr/lib/systemd/catalog/*
/usr/lib/systemd/system-preset/*
/usr/lib/sysusers.d/*
/usr/share/ecconfigd
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
%doc /usr/share/man/man8/*
%doc /usr/share/doc/ecconfigd
/usr/share/licenses/ecconfigd
