# A backup of the schedule and one of a login come back with their key, also after a new key.
add_device site=acme device=freezer kind=private
send site=acme device=freezer stream=air degrees=-18 form=http
log_in site=acme name=acme-pc1 by=acme used=now
set_backup_key site=acme by=acme-pc1
back_up site=acme by=acme-pc1
set_backup_key site=acme by=acme
restore_with_wrong_key site=acme
restore site=acme machine=same partners=awaited
send site=acme device=freezer stream=air degrees=-18 form=http
back_up_daily site=acme by=acme
restore site=acme machine=new partners=awaited
confirm site=acme
