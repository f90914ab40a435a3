# Time stamps come back with a backup, and a report of the restored site has them.
add_device site=acme device=freezer kind=private
send site=acme device=freezer stream=air degrees=-18 form=http
stamp site=acme by=acme
back_up site=acme by=acme waiting=no
restore site=acme machine=new partners=awaited
send site=acme device=freezer stream=air degrees=-18 form=http
stamp site=acme by=acme
